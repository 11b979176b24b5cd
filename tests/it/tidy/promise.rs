//! The promise is kept at the edge: our code does not compute with the released views in `compat`,
//! and nothing becomes public by accident.

#![allow(clippy::unwrap_used, reason = "what fails here fails the test")]

use syn::{ImplItem, Item, Type, Visibility};

use super::import::{imports, is_in, module, paths};
use super::source::Source;
use crate::harness::released::RELEASES;

/// Paths, and methods as `Type::name`, that are new on purpose. Say beside each who uses it. The
/// list is emptied when a release is recorded.
const NEWLY_OFFERED: &[&str] = &[];

/// Files with a type that only has the name of a released one.
const NAMESAKES: [&str; 2] = ["src/base/failure.rs", "src/services/update/source.rs"];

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

/// Each public item of a released module, and each public method of a released type, is released.
pub fn new_paths(files: &[Source]) -> Vec<String> {
    let (root, newest) = (env!("CARGO_MANIFEST_DIR"), RELEASES.last().unwrap());
    let released =
        std::fs::read_to_string(format!("{root}/tests/released/{newest}/paths.rs")).unwrap();
    let is_released = |path: &str| released.contains(&format!("use {path} as _;"));
    let mut complaints = Vec::new();
    let files =
        files.iter().filter(|it| it.code.contains("pub ") && !NAMESAKES.contains(&&*it.path));
    for (file, name) in files.filter_map(|file| Some((file, module(file)?))) {
        let items = syn::parse_file(&file.text).unwrap().items;
        let package = name.split("::").next().unwrap();
        let mut new: Vec<String> =
            items.iter().flat_map(|it| new_methods(it, package, &released)).collect();
        if released.contains(&format!("use {name}::")) {
            let names = re_exports(file).map(|path| last_name(&path).to_owned());
            let names = names.chain(items.iter().filter_map(public_name));
            let names = names.filter(|it| it != "internal" && it != "*");
            new.extend(names.map(|it| format!("{name}::{it}")).filter(|it| !is_released(it)));
        }
        for path in new.iter().filter(|it| !NEWLY_OFFERED.contains(&it.as_str())) {
            complaints.push(format!(
                "{}: {path} would be promised: use `pub(crate)` or `internal`",
                file.path
            ));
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

fn public_name(item: &Item) -> Option<String> {
    let (visibility, name) = match item {
        Item::Const(it) => (&it.vis, &it.ident),
        Item::Enum(it) => (&it.vis, &it.ident),
        Item::Fn(it) => (&it.vis, &it.sig.ident),
        Item::Mod(it) if !it.attrs.iter().any(|it| it.path().is_ident("cfg")) => {
            (&it.vis, &it.ident)
        }
        Item::Struct(it) => (&it.vis, &it.ident),
        Item::Trait(it) => (&it.vis, &it.ident),
        Item::Type(it) => (&it.vis, &it.ident),
        _ => return None,
    };
    matches!(visibility, Visibility::Public(_)).then(|| name.to_string())
}

/// The public methods that an `impl` adds to a released type. Types are told apart by name.
fn new_methods(item: &Item, package: &str, released: &str) -> Vec<String> {
    let Item::Impl(block) = item else { return Vec::new() };
    let Type::Path(owner) = &*block.self_ty else { return Vec::new() };
    let owner = owner.path.segments.last().unwrap().ident.to_string();
    let is_of_owner = |line: &&str| {
        let path = line
            .strip_prefix("const _: fn() = || { type T = ")
            .and_then(|it| it.split([';', '<']).next());
        path.is_some_and(|it| is_in(it, package) && last_name(it) == owner)
    };
    let names = block.items.iter().filter_map(|item| match item {
        ImplItem::Fn(it) if matches!(it.vis, Visibility::Public(_)) => Some(&it.sig.ident),
        _ => None,
    });
    let names = Vec::from_iter(names);
    if names.is_empty() {
        return Vec::new();
    }
    let known: String = released.lines().filter(is_of_owner).collect();
    let is_known = |name| {
        known.contains(&format!("T::{name};")) || known.contains(&format!("generic: {name} "))
    };
    let new = names.into_iter().filter(|name| !known.is_empty() && !is_known(*name));
    new.map(|name| format!("{owner}::{name}")).collect()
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

#[test]
fn new_public_item_or_method_is_reported_unless_its_module_or_type_is_private() {
    let run = |path: &str, text: &str| new_paths(&[Source::new(path, text)]).len();
    assert_eq!(run("core/src/node.rs", "pub struct Node; pub struct Novel;"), 1);
    assert_eq!(run("core/src/report/x.rs", "pub struct Novel; impl Novel { pub fn f() {} }"), 0);
    assert_eq!(run("core/src/node/x.rs", "impl Node { pub fn step() {} pub fn novel() {} }"), 1);
}
