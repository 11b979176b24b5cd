//! Our code does not compute with the released views in `compat`.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use super::import::{imports, is_in, module, paths};
use super::source::Source;

/// The simulator's own released functions return these views.
const VIEWS_OF_THE_SIMULATOR: &str = "sim/src/scenario/membership/homes.rs";

/// Shipped code names `compat` only to re-export it, and never imports what is re-exported.
pub fn views(files: &[Source]) -> Vec<String> {
    let mut views = vec!["hypernode::compat".to_owned(), "hypernode_core::compat".to_owned()];
    let shipped = || files.iter().filter(|it| it.is_shipped() && !it.path.contains("/compat"));
    for (file, name) in shipped().filter_map(|file| Some((file, module(file)?))) {
        let mounted = re_exports(file).filter(|path| path.contains("compat::"));
        views.extend(mounted.map(|path| format!("{name}::{}", last_name(&path))));
    }
    let mut complaints = Vec::new();
    for file in shipped().filter(|it| it.path != VIEWS_OF_THE_SIMULATOR) {
        let imports = imports(file).into_iter().filter(|it| !it.is_of_tests);
        for import in imports.filter(|it| views.iter().any(|view| is_in(&it.path, view))) {
            if !file.code.lines().nth(import.line - 1).unwrap().starts_with("pub use ") {
                complaints.push(format!(
                    "{}:{}: {} is a released view",
                    file.path, import.line, import.path
                ));
            }
        }
    }
    complaints
}

fn re_exports(file: &Source) -> impl Iterator<Item = String> {
    file.code
        .split("\npub use ")
        .skip(1)
        .flat_map(|rest| paths(&rest.split(';').next().unwrap().replace(" as ", "::")))
}

fn last_name(path: &str) -> &str {
    path.rsplit("::").next().unwrap()
}

#[test]
fn import_of_a_view_is_reported_but_not_its_re_export() {
    let run = |text: &str| {
        let disk = Source::new("src/shell/disk.rs", "\npub use crate::compat::store;");
        views(&[disk, Source::new("src/shell/engine.rs", text)]).len()
    };
    assert_eq!(run("use super::disk::lmdb::Store;"), 0);
    assert_eq!(run("use super::disk::store::Store;"), 1);
    assert_eq!(run("use crate::compat::config::Config;"), 1);
}
