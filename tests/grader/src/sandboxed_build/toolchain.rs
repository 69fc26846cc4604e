//! The compiler, and a home for cargo without the settings of its user.
//!
//! Such settings would name programs that the sandbox hides, as `rustc-wrapper` and `linker` do, or change grades, as `panic` does.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use toml::{Table, Value};

/// The folders of the compiler itself, not of `rustup`'s proxies.
#[derive(Debug)]
pub(crate) struct Toolchain {
    pub sysroot: PathBuf,
    /// The user's own, with the sources of packages.
    pub cargo_home: PathBuf,
    /// The user's settings that say where packages come from.
    sources: Table,
}

impl Toolchain {
    pub(crate) fn find(root: &Path) -> io::Result<Self> {
        let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
        let asked = Command::new(&rustc).args(["--print", "sysroot"]).current_dir(root).output();
        let output = asked.map_err(|error| {
            io::Error::new(error.kind(), format!("cannot run {}: {error}", rustc.display()))
        })?;
        let sysroot = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim());
        if !sysroot.join("bin").is_dir() {
            return Err(io::Error::other(format!(
                "`{} --print sysroot` returned no toolchain",
                rustc.display()
            )));
        }
        let cargo_home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
        let cargo_home = cargo_home.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
        let cargo_home = cargo_home
            .ok_or_else(|| io::Error::other("cannot find cargo's home folder: set CARGO_HOME"))?;
        let sources = sources(root, &cargo_home);
        Ok(Self { sysroot, cargo_home, sources })
    }

    /// Returns the folders with vendored packages.
    pub(crate) fn vendored(&self) -> impl Iterator<Item = PathBuf> {
        let all = self.sources.get("source").and_then(Value::as_table).into_iter().flatten();
        all.flat_map(|(_, source)| LOCAL.iter().filter_map(|key| source.get(key)?.as_str()))
            .map(PathBuf::from)
    }

    /// Creates a home for cargo that has the user's packages, and returns it.
    pub(crate) fn create_home(&self, home: &Path) -> io::Result<PathBuf> {
        #[cfg(unix)]
        {
            fs::create_dir_all(home)?;
            for name in ["registry", "git"] {
                let (link, target) = (home.join(name), self.cargo_home.join(name));
                if fs::read_link(&link).ok().as_ref() != Some(&target) {
                    let _ = fs::remove_file(&link);
                    std::os::unix::fs::symlink(target, link)?;
                }
            }
            fs::write(home.join("config.toml"), self.sources.to_string())?;
            fs::write(home.join(".package-cache"), "")?;
        }
        Ok(if cfg!(unix) { home.into() } else { self.cargo_home.clone() })
    }

    /// Compiles a library for `LD_PRELOAD` that lets compilers work under the first version of Landlock, and returns it.
    pub(crate) fn build_rename(&self, folder: &Path) -> io::Result<PathBuf> {
        let (source, library) = (folder.join("rename.rs"), folder.join("librename.so"));
        fs::write(&source, include_str!("rename.rs"))?;
        let mut rustc = Command::new(self.sysroot.join("bin/rustc"));
        rustc.args(["--edition=2024", "--crate-type=cdylib", "-o"]).args([&library, &source]);
        let output = rustc.output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        if output.status.success() {
            Ok(library)
        } else {
            Err(io::Error::other(format!("can't compile {}: {errors}", source.display())))
        }
    }
}

/// The keys of a source whose values are folders.
const LOCAL: [&str; 2] = ["directory", "local-registry"];

/// Reads the sources and registries that cargo uses in the folder `root`. Those of nearer files win.
fn sources(root: &Path, cargo_home: &Path) -> Table {
    let folders = root.ancestors().map(|it| it.join(".cargo")).chain([cargo_home.into()]);
    let mut merged = Table::new();
    for folder in folders {
        let text = ["config", "config.toml"]
            .iter()
            .find_map(|it| fs::read_to_string(folder.join(it)).ok());
        let mut config: Table = text.and_then(|it| it.parse().ok()).unwrap_or_default();
        for kind in ["source", "registries"] {
            let Some(Value::Table(all)) = config.remove(kind) else { continue };
            let Value::Table(known) = merged.entry(kind).or_insert(Table::new().into()) else {
                continue;
            };
            for (name, mut source) in all {
                for key in LOCAL {
                    if let Some(Value::String(path)) = source.get_mut(key) {
                        *path = folder.with_file_name("").join(&path).display().to_string();
                    }
                }
                // Builds are offline, and submissions must not read it.
                source.as_table_mut().and_then(|it| it.remove("token"));
                known.entry(name).or_insert(source);
            }
        }
    }
    merged
}
