//! Finds the types that derive serde's traits in the source, and reads their attributes.

use std::collections::BTreeMap;

use syn::{Attribute, DeriveInput, Expr, ExprLit, Item, Lit, LitStr, Stmt, UseTree};

use crate::tidy::source::Source;

const SUPPORTED_ATTRIBUTES: &str = "default deny_unknown_fields deserialize_with flatten other \
    rename rename_all skip skip_serializing_if tag transparent with";

const COMMANDS: [&str; 2] = ["src/cli/", "src/side_products"];

/// A struct or an enum.
pub struct Definition {
    /// The full path of its module, such as `hypernode_core::types::clock`.
    module: String,
    pub item: DeriveInput,
}

#[derive(Default)]
pub struct Definitions {
    all: Vec<Definition>,
    /// The path that a `use` has imported, by the importing module and the name that it has there.
    imports: BTreeMap<(String, String), String>,
}

impl Definitions {
    pub fn parse(files: &[Source]) -> Definitions {
        let mut definitions = Definitions::default();
        // The commands have their own types, often with the API's names.
        let files =
            files.iter().filter(|it| !COMMANDS.iter().any(|folder| it.path.starts_with(folder)));
        for file in files.filter(|it| it.text.contains("serde::")) {
            let Some(module) = module_path(&file.path) else { continue };
            for item in syn::parse_file(&file.text).unwrap().items {
                definitions.add_item(&module, item);
            }
        }
        definitions
    }

    fn add_item(&mut self, module: &str, item: Item) {
        match item {
            Item::Struct(item) => self.add_type(module, item.into()),
            Item::Enum(item) => self.add_type(module, item.into()),
            Item::Use(item) => self.add_imports(module, "", &item.tree),
            Item::Fn(function) => {
                for statement in function.block.stmts {
                    if let Stmt::Item(item) = statement {
                        self.add_item(module, item);
                    }
                }
            }
            _ => {}
        }
    }

    fn add_type(&mut self, module: &str, item: DeriveInput) {
        let derives = item.attrs.iter().filter(|it| it.path().is_ident("derive"));
        let traits: String =
            derives.map(|it| it.meta.require_list().unwrap().tokens.to_string()).collect();
        if traits.contains("Serialize") || traits.contains("Deserialize") {
            self.all.push(Definition { module: module.to_owned(), item });
        }
    }

    fn add_imports(&mut self, module: &str, prefix: &str, tree: &UseTree) {
        let (name, original) = match tree {
            UseTree::Name(it) => (&it.ident, &it.ident),
            UseTree::Rename(it) => (&it.rename, &it.ident),
            UseTree::Path(it) => {
                return self.add_imports(module, &format!("{prefix}{}::", it.ident), &it.tree);
            }
            UseTree::Group(group) => {
                return group.items.iter().for_each(|it| self.add_imports(module, prefix, it));
            }
            UseTree::Glob(_) => return,
        };
        self.imports.insert((module.to_owned(), name.to_string()), format!("{prefix}{original}"));
    }

    /// The type that `path` means in a field of `user`, or in `schemas.toml` if there is no user.
    ///
    /// Re-exports are not followed. If several types have the name, exactly one of them must lie
    /// in or below the module that the path or its import names.
    pub fn find(&self, path: &str, user: Option<&Definition>) -> &Definition {
        let module = user.map_or("", |it| &it.module);
        if let Some(local) = self.all.iter().find(|it| it.module == module && it.item.ident == path)
        {
            return local;
        }
        let import = self.imports.get(&(module.to_owned(), path.to_owned()));
        let path = absolute_path(import.map_or(path, String::as_str), module);
        let (parent, name) = path.rsplit_once("::").unwrap_or(("", &path));
        let mut found: Vec<_> = self.all.iter().filter(|it| it.item.ident == name).collect();
        if found.len() > 1 && !parent.is_empty() {
            found.retain(|it| format!("::{}::", it.module).contains(&format!("::{parent}::")));
        }
        assert!(
            found.len() == 1,
            "{} serde types match `{path}` in {}: name its module, or add it to [types]",
            found.len(),
            user.map_or("schemas.toml", |it| &it.module),
        );
        found[0]
    }
}

/// The module of a file, or `None` if the file is not part of a library.
fn module_path(file: &str) -> Option<String> {
    let (package, module) = file.strip_suffix(".rs")?.split_once("src/")?;
    let suffix = package
        .split('/')
        .nth_back(1)
        .map(|it| format!("_{}", it.replace('-', "_")))
        .unwrap_or_default();
    Some(format!("hypernode{suffix}::{}", module.replace('/', "::")))
}

fn absolute_path(path: &str, module: &str) -> String {
    let parent = module.rsplit_once("::").unwrap_or_default().0;
    match path.split_once("::") {
        Some(("crate", rest)) => format!("{}::{rest}", module.split("::").next().unwrap()),
        Some(("super", rest)) if rest.starts_with("super::") => absolute_path(rest, parent),
        Some(("super", rest)) => format!("{parent}::{rest}"),
        _ => path.to_owned(),
    }
}

/// The value of `#[serde(NAME = "value")]`, or an empty text for `#[serde(NAME)]`.
pub fn serde_attribute(attributes: &[Attribute], name: &str) -> Option<String> {
    let mut found = None;
    for attribute in attributes.iter().filter(|it| it.path().is_ident("serde")) {
        let parsed = attribute.parse_nested_meta(|meta| {
            let key = meta.path.require_ident()?;
            let is_supported = SUPPORTED_ATTRIBUTES.split(' ').any(|it| key == it);
            assert!(is_supported, "serde({key}) is not supported: add the type to [types]");
            let value = meta.value().and_then(|it| it.parse::<LitStr>());
            if key == name {
                found = Some(value.map(|it| it.value()).unwrap_or_default());
            }
            Ok(())
        });
        parsed.unwrap();
    }
    found
}

/// The first paragraph of a doc comment, for a reader of JSON: no rustdoc links, and no `None`.
pub fn doc_comment(attributes: &[Attribute]) -> String {
    let comments = attributes.iter().filter(|it| it.path().is_ident("doc"));
    let lines = comments.filter_map(|it| match &it.meta.require_name_value().ok()?.value {
        Expr::Lit(ExprLit { lit: Lit::Str(line), .. }) => Some(line.value()),
        _ => None,
    });
    let paragraph: String = lines.take_while(|it| !it.is_empty()).collect();
    paragraph.trim().replace("[`", "`").replace("`]", "`").replace("`None`", "`null`")
}
