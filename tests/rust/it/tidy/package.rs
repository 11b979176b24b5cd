//! Arrows run from the side products to the masternode, never back. The compiler holds the borders
//! between packages, but only a look at the manifests can say which packages may know each other.

use toml::Table;

use super::source::{Source, repository};

/// The folders of the packages that a manifest needs in every build.
fn required_packages(manifest: &Source, workspace: &Table) -> Vec<String> {
    let manifest: Table = manifest.text.parse().unwrap();
    let dependencies = manifest["dependencies"].as_table().unwrap().iter();
    let required = dependencies.filter(|(_, entry)| entry.get("optional").is_none());
    let paths = required
        .filter_map(|(name, _)| workspace["workspace"]["dependencies"].get(name)?.get("path"));
    paths.map(|it| it.as_str().unwrap().to_owned()).collect()
}

#[test]
fn masternode_needs_neither_a_side_product_nor_the_simulator() {
    let files = repository();
    let workspace = files.iter().find(|it| it.path == "Cargo.toml").unwrap().text.parse().unwrap();
    let is_of_masternode = |path: &str| {
        path == "Cargo.toml" || path.starts_with("crates/") && path.ends_with("/Cargo.toml")
    };

    for manifest in files.iter().filter(|it| is_of_masternode(&it.path)) {
        for package in required_packages(manifest, &workspace) {
            let is_allowed = package.starts_with("crates/") && package != "crates/sim";
            assert!(is_allowed, "{} needs {package}", manifest.path);
        }
    }
}
