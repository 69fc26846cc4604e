//! Finds the source files that a package compiles with some of its features.

use crate::{Files, read_text};
use std::path::Path;
use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, ExprLit, Item, Lit, Meta, Token};

/// Tells whether a feature of the package is on.
type IsOn<'a> = &'a dyn Fn(&str) -> bool;

/// Adds a file, and the modules that it declares. Their files are in `folder`.
pub(crate) fn add_module(
    root: &Path,
    path: &str,
    folder: &str,
    is_on: IsOn<'_>,
    files: &mut Files,
) -> Result<(), String> {
    let text = read_text(root, path)?;
    // Most files have no folder, and parsing them all would take seconds.
    if root.join(folder).is_dir() {
        let modules = syn::parse_file(&text).and_then(|it| declared(&it.items, folder, is_on));
        for module in modules.map_err(|error| format!("can't parse {path}: {error}"))? {
            let inner = format!("{module}/mod.rs");
            let file = if root.join(&inner).is_file() { inner } else { format!("{module}.rs") };
            add_module(root, &file, &module, is_on, files)?;
        }
    }
    files.insert(path.to_string(), text.into());
    Ok(())
}

/// Returns `folder/name` for each `mod name;` that is compiled, also inside inline modules.
fn declared(items: &[Item], folder: &str, is_on: IsOn<'_>) -> syn::Result<Vec<String>> {
    let mut modules = Vec::new();
    for item in items {
        if let Item::Mod(module) = item
            && is_compiled(&module.attrs, is_on)?
        {
            let path = format!("{folder}/{}", module.ident);
            match &module.content {
                Some((_, items)) => modules.extend(declared(items, &path, is_on)?),
                None => modules.push(path),
            }
        }
    }
    Ok(modules)
}

/// The value of a `cfg` condition. In this order, `all` is the minimum and `any` the maximum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holds {
    Never,
    OnSomePlatforms,
    Always,
}

/// A hand-out has the code of all platforms.
fn is_compiled(attributes: &[Attribute], is_on: IsOn<'_>) -> syn::Result<bool> {
    for attribute in attributes.iter().filter(|it| it.path().is_ident("cfg")) {
        if evaluate(&attribute.parse_args()?, is_on)? == Holds::Never {
            return Ok(false);
        }
    }
    Ok(true)
}

fn evaluate(condition: &Meta, is_on: IsOn<'_>) -> syn::Result<Holds> {
    let name = condition.path().require_ident()?;
    let invalid = || syn::Error::new(name.span(), format!("`{name}` is invalid in this `cfg`"));
    match condition {
        Meta::List(list) => {
            let parts = list.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated)?;
            let parts: Vec<_> =
                parts.iter().map(|it| evaluate(it, is_on)).collect::<Result<_, _>>()?;
            match (name.to_string().as_str(), parts.as_slice()) {
                ("all", _) => Ok(parts.into_iter().min().unwrap_or(Holds::Always)),
                ("any", _) => Ok(parts.into_iter().max().unwrap_or(Holds::Never)),
                ("not", [Holds::Never]) => Ok(Holds::Always),
                ("not", [Holds::OnSomePlatforms]) => Ok(Holds::OnSomePlatforms),
                ("not", [Holds::Always]) => Ok(Holds::Never),
                _ => Err(invalid()),
            }
        }
        Meta::NameValue(pair) if name == "feature" => {
            let Expr::Lit(ExprLit { lit: Lit::Str(feature), .. }) = &pair.value else {
                return Err(invalid());
            };
            Ok(if is_on(&feature.value()) { Holds::Always } else { Holds::Never })
        }
        _ if name == "test" || name == "doctest" || name == "doc" => Ok(Holds::Never),
        _ => Ok(Holds::OnSomePlatforms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// Returns the files of a package that a hand-out with the feature `on` gets, besides `lib.rs`.
    fn chosen(sources: &[(&str, &str)]) -> Result<String, String> {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in sources {
            let path = root.path().join("src").join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let mut files = Files::new();
        add_module(root.path(), "src/lib.rs", "src", &|it| it == "on", &mut files)?;
        files.remove("src/lib.rs").unwrap();
        Ok(files.into_keys().collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn conditions_choose_the_modules() {
        for (condition, is_chosen) in [
            (r#"feature = "on""#, true),
            (r#"all(feature = "on", feature = "off")"#, false),
            (r#"all(feature = "on", not(feature = "off"))"#, true),
            (r#"any(feature = "off", not(feature = "off"),)"#, true),
            (r#"not(any(feature = "off", feature = "on"))"#, false),
            (r#"all(test, feature = "on")"#, false),
            (r#"any(doc, feature = "off")"#, false),
            (r#"all(unix, feature = "off")"#, false),
            (r#"all(target_os = "linux", feature = "on")"#, true),
            ("not(unix)", true),
            ("not(test)", true),
        ] {
            let lib = format!("#[cfg({condition})]\nmod a;");
            let files = chosen(&[("lib.rs", &lib), ("a.rs", "")]).unwrap();
            assert_eq!(files == "src/a.rs", is_chosen, "{condition}");
        }
    }

    #[test]
    fn nested_modules_are_followed() {
        let files = chosen(&[
            ("lib.rs", "pub mod a;\nmod b { mod c { pub(crate) mod d; } }\n/*\nmod e;\n*/"),
            ("a/mod.rs", "mod open;\n#[cfg(feature = \"off\")]\nmod secret;"),
            ("a/open.rs", "#[cfg(feature = \"off\")] mod b { mod secret; }\nmod inner;"),
            ("a/open/inner.rs", ""),
            ("a/open/b/secret.rs", ""),
            ("a/secret.rs", ""),
            ("b/c/d.rs", ""),
        ]);
        assert_eq!(files.unwrap(), "src/a/mod.rs src/a/open.rs src/a/open/inner.rs src/b/c/d.rs");
    }

    #[test]
    fn an_error_names_the_file() {
        for lib in ["mod a", "#[cfg(most(unix))] mod a;", "#[cfg(feature = 1)] mod a;"] {
            let error = chosen(&[("lib.rs", lib), ("a.rs", "")]).unwrap_err();
            assert!(error.starts_with("can't parse src/lib.rs: "), "{error}");
        }
    }
}
