use super::*;
use crate::lab::Lab;
use flate2::Compression;
use flate2::write::GzEncoder;
use std::io::{Cursor, Write as _};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

const MANIFEST: &str =
    "[package]\nname = \"lab2\"\n[dependencies]\nraft = { path = \"../raft\" }\n";
const LAB2: [(&str, &str); 2] = [("Cargo.toml", MANIFEST), ("src/lib.rs", "pub struct Raft;")];

/// Reads a submission with these files.
fn of(files: &[(&str, &str)]) -> Result<AnySubmission, Vec<String>> {
    let mut tree = Tree::default();
    for (name, text) in files {
        tree.add((*name).to_string(), text.as_bytes()).unwrap();
    }
    AnySubmission::of("ann".to_string(), &tree)
}

/// Returns the errors about lab 2 with this manifest and these other files.
fn errors_of(manifest: &str, others: &[(&str, &str)]) -> String {
    let mut files = vec![("a/Cargo.toml", manifest), ("a/src/lib.rs", "")];
    files.extend_from_slice(others);
    of(&files).unwrap_err().join("\n")
}

/// Reads a submission from a file with this name and content.
fn read(name: &str, content: &[u8]) -> Result<AnySubmission, Vec<String>> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(name);
    fs::write(&path, content).unwrap();
    AnySubmission::read(&path)
}

fn zipped(files: &[(&str, impl AsRef<[u8]>)]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in files {
        zip.start_file(*name, SimpleFileOptions::default()).unwrap();
        zip.write_all(content.as_ref()).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

/// Packs a tar with paths that the `tar` crate would refuse.
fn tarred(files: &[(&str, impl AsRef<[u8]>)]) -> Vec<u8> {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = tar::Header::new_ustar();
        header.as_mut_bytes()[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(content.as_ref().len() as u64);
        header.set_cksum();
        tar.append(&header, content.as_ref()).unwrap();
    }
    tar.into_inner().unwrap()
}

fn gzipped(content: &[u8]) -> Vec<u8> {
    let mut gz = GzEncoder::new(Vec::new(), Compression::fast());
    gz.write_all(content).unwrap();
    gz.finish().unwrap()
}

#[test]
fn the_skeletons_can_be_read() {
    let labs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/labs");
    for lab in AnyLab::all() {
        let read = AnySubmission::read(&labs.join(lab.package())).unwrap();
        assert_eq!(read.name, lab.package());
        let [it] = &read.crates[..] else { panic!("{read:?}") };
        assert_eq!(it.lab, lab);
        assert!(it.files.contains_key("src/lib.rs") && !it.files.contains_key("src/main.rs"));
        assert!(it.dependencies.contains("lab") && it.dependencies.contains("serde"));
    }
    let all = Submission::read(&labs).unwrap();
    assert_eq!(all.crates.iter().map(|it| it.lab).collect::<Vec<_>>(), Lab::ALL);
    let error = Submission::read(&labs.join("rsm")).unwrap_err();
    assert_eq!(error, ["no numbered lab found, only `rsm`"]);
}

#[test]
fn only_library_sources_count() {
    let others = [
        ("src/log/mod.rs", "x"),
        ("src/main.rs", "x"),
        ("src/bin/a.rs", "x"),
        ("tests/a.rs", "x"),
        ("benches/a.rs", "x"),
    ];
    let read = of(&[&LAB2[..], &others].concat()).unwrap();
    let files: Vec<_> = read.crates[0].files.keys().collect();
    assert_eq!(files, ["src/lib.rs", "src/log/mod.rs"]);
    assert_eq!(read.crates[0].dependencies, BTreeSet::from(["raft".to_string()]));
    assert_eq!(read.digest(), of(&[&LAB2[..], &others[..2]].concat()).unwrap().digest());
    assert_ne!(read.digest(), of(&LAB2).unwrap().digest());
}

#[test]
fn every_format_gives_the_same_submission() {
    let files = [("x/lab/Cargo.toml", MANIFEST), ("x/lab/src/lib.rs", "pub struct Raft;")];
    let mut packed = files.map(|(name, text)| (name, text.as_bytes())).to_vec();
    // Files that people pack by accident.
    packed.push(("__MACOSX/x/lab/src/._lib.rs", b"\xff\xfe"));
    packed.push(("x/lab/target/package/lab2/Cargo.toml", MANIFEST.as_bytes()));
    packed.push(("x/lab/.git/HEAD", b"main"));
    packed.push(("x/lab/notes.md", b"\xff"));
    let tar = tarred(&packed);
    let expected = AnySubmission { name: "ann".to_string(), ..of(&LAB2).unwrap() };
    assert_eq!(read("ann.zip", &zipped(&packed)).unwrap(), expected);
    assert_eq!(read("ann.tar", &tar).unwrap(), expected);
    assert_eq!(read("ann.tar.gz", &gzipped(&tar)).unwrap(), expected);
    assert_eq!(read("ann.TGZ", &gzipped(&tar)).unwrap(), expected);
    // An archive packed on Windows has backslashes in its paths.
    let backslashes = zipped(&[("lab\\Cargo.toml", MANIFEST), ("lab\\src\\lib.rs", "")]);
    assert_eq!(read("ann.zip", &backslashes).unwrap().crates.len(), 1);
}

#[test]
fn paths_out_of_an_archive_are_refused() {
    for name in ["../src/lib.rs", "a/../../src/lib.rs", "/src/lib.rs", "C:/src/lib.rs"] {
        let files = [("Cargo.toml", MANIFEST), (name, "")];
        for (packed, content) in [("a.zip", zipped(&files)), ("a.tar.gz", gzipped(&tarred(&files)))]
        {
            let errors = read(packed, &content).unwrap_err();
            assert!(
                errors[0].contains(name) && errors[0].contains("outside of the archive"),
                "{errors:?}"
            );
        }
    }
}

#[test]
fn links_are_refused_in_archives() {
    for kind in [tar::EntryType::Symlink, tar::EntryType::Link] {
        let mut tar = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(0);
        tar.append_link(&mut header, "src/lib.rs", "/etc/passwd").unwrap();
        let errors = read("a.tar", &tar.into_inner().unwrap()).unwrap_err();
        assert_eq!(errors, ["`src/lib.rs` is a link: replace it with the file itself"]);
    }
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.add_symlink("src/lib.rs", "/etc/passwd", SimpleFileOptions::default()).unwrap();
    let errors = read("a.zip", &zip.finish().unwrap().into_inner()).unwrap_err();
    assert_eq!(errors, ["`src/lib.rs` is a link: replace it with the file itself"]);
}

#[cfg(unix)]
#[test]
fn links_in_folders_are_ignored() {
    let folder = tempfile::tempdir().unwrap();
    let lab = folder.path().join("lab");
    fs::create_dir_all(lab.join("src")).unwrap();
    fs::write(lab.join("Cargo.toml"), MANIFEST).unwrap();
    fs::write(lab.join("src/lib.rs"), "").unwrap();
    fs::write(folder.path().join("secret.rs"), "secret").unwrap();
    let link =
        |to: &str, from: &str| std::os::unix::fs::symlink(folder.path().join(to), lab.join(from));
    link("secret.rs", "src/secret.rs").unwrap();
    link("lab/src", "src/again").unwrap();
    let read = AnySubmission::read(&lab).unwrap();
    assert_eq!(read.crates[0].files.keys().collect::<Vec<_>>(), ["src/lib.rs"]);
}

#[test]
fn archive_bombs_are_refused() {
    let zeros = vec![0; 20 << 20];
    let hidden = [("target/a.rs", zeros.as_slice())];
    let tar = tarred(&hidden);
    for (name, content) in [("a.tar.gz", gzipped(&tar)), ("a.tar", tar)] {
        let errors = read(name, &content).unwrap_err();
        assert_eq!(errors, [tree::too_large()], "{name}");
    }
    let errors = read("a.zip", &zipped(&[("src/lib.rs", &zeros)])).unwrap_err();
    assert!(errors[0].contains("`src/lib.rs` is larger"), "{errors:?}");
    let names: Vec<_> = (0..20).map(|number| format!("src/{number}.rs")).collect();
    let many: Vec<_> = names.iter().map(|name| (name.as_str(), &zeros[..1 << 20])).collect();
    assert_eq!(read("a.zip", &zipped(&many)).unwrap_err(), [tree::too_large()]);
}

#[test]
fn too_many_files_are_refused() {
    let names: Vec<_> = (0..3000).map(|number| format!("src/{number}.rs")).collect();
    let files: Vec<_> = names.iter().map(|name| (name.as_str(), "")).collect();
    for (name, content) in [("a.zip", zipped(&files)), ("a.tar", tarred(&files))] {
        let errors = read(name, &content).unwrap_err();
        assert!(errors[0].contains("more than 2000"), "{errors:?}");
    }
}

#[test]
fn errors_name_the_problem() {
    let whole = tarred(&LAB2);
    let cut = &whole[..whole.len() - 1024 - 506];
    for (name, content) in [
        ("a.tar", cut),
        ("a.tar.gz", &gzipped(&whole)[..60]),
        ("a.tar.gz", b"no gzip"),
        ("a.tar", &[b'x'; 600]),
        ("a.zip", b"no zip"),
        ("a.zip", &zipped(&LAB2)[..100]),
    ] {
        let errors = read(name, content).unwrap_err();
        assert!(errors[0].contains("damaged"), "{name}: {errors:?}");
    }
    let errors = read("a.rar", b"").unwrap_err();
    assert_eq!(errors, ["`a.rar` isn't a folder, .zip, .tar, .tar.gz or .tgz"]);
    assert!(
        AnySubmission::read(Path::new("/nowhere")).unwrap_err()[0]
            .contains("can't read `/nowhere`")
    );
    let errors = of(&[("Cargo.toml", "[package\n")]).unwrap_err();
    assert!(errors[0].starts_with("`Cargo.toml` isn't a valid manifest"), "{errors:?}");
    let twice = tarred(&[LAB2[0], LAB2[1], LAB2[1]]);
    assert!(read("a.tar", &twice).unwrap_err()[0].contains("occurs twice"));
}

#[test]
fn sources_must_be_text_files() {
    let latin = zipped(&[("Cargo.toml", MANIFEST.as_bytes()), ("src/lib.rs", b"// caf\xe9")]);
    let errors = read("a.zip", &latin).unwrap_err();
    assert!(errors[0].contains("`src/lib.rs` isn't UTF-8"), "{errors:?}");
    let both = [("a/src/x.rs", ""), ("a/src/x.rs/y.rs", "")];
    assert!(errors_of(MANIFEST, &both).contains("`src/x.rs` is both a file and a folder"));
    let errors = of(&[("Cargo.toml", MANIFEST)]).unwrap_err();
    assert!(errors[0].contains("`src/lib.rs` is missing"), "{errors:?}");
}

#[test]
fn labs_can_be_four_folders_deep() {
    let at = |folder: &str| {
        let manifest = format!("{folder}Cargo.toml");
        of(&[(&manifest, MANIFEST), (&format!("{folder}src/lib.rs"), "")])
    };
    assert!(at("").is_ok() && at("a/b/c/d/").is_ok());
    assert!(at("a/b/c/d/e/").unwrap_err()[0].contains("no lab found"));
    let other = "[package]\nname = \"homework\"";
    let errors = of(&[("Cargo.toml", other), ("a/Cargo.toml", "[workspace]")]).unwrap_err();
    assert_eq!(
        errors,
        [
            "no lab found: a Cargo.toml, at most 4 folders deep, must contain a package named `lab2`, `lab3`, \
             `lab4a`, `lab4b`, `once`, `versions`, `rsm` or `moves`; found only `homework`"
        ]
    );
    let errors = of(&[("a/Cargo.toml", MANIFEST), ("old/a/Cargo.toml", MANIFEST)]).unwrap_err();
    assert_eq!(
        errors,
        ["`lab2` occurs more than once: keep only one of `a/Cargo.toml`, `old/a/Cargo.toml`"]
    );
}

#[test]
fn unsupported_settings_are_refused() {
    for (more, errors) in [
        ("rand = \"0.9\"", "doesn't have the dependency `rand`: use only serde, lab, labgob"),
        ("lab2 = { path = \".\" }", "a lab can only depend on earlier labs, not on `lab2`"),
        ("lab3 = { path = \".\" }", "it depends on `lab3`, which is missing"),
        ("log = { package = \"raft\", path = \".\" }", "use `raft` instead of `log`"),
        ("[lib]\nproc-macro = true", "remove `proc-macro`"),
        ("[lib]\npath = \"lib.rs\"", "the grader compiles `src/lib.rs`"),
        ("[lib]\nname = \"mine\"", "the library must be named `lab2`"),
        ("[patch.crates-io]\nserde = { path = \"x\" }", "remove `[patch]`"),
        ("[target.'cfg(unix)'.dependencies]\nlibc = \"0.2\"", "the grader ignores `[target]`"),
    ] {
        let lines = errors_of(&format!("{MANIFEST}{more}"), &[]);
        assert!(lines.starts_with("`a/Cargo.toml`: ") && lines.contains(errors), "{more}: {lines}");
    }
    let script = MANIFEST.replace("\"lab2\"", "\"lab2\"\nbuild = \"x.rs\"");
    assert!(errors_of(&script, &[]).contains("no build scripts"));
    assert!(errors_of(MANIFEST, &[("a/build.rs", "")]).contains("no build scripts"));
    let none = MANIFEST.replace("\"lab2\"", "\"lab2\"\nbuild = false");
    assert!(of(&[("Cargo.toml", &none), ("src/lib.rs", ""), ("build.rs", "")]).is_ok());
    assert!(errors_of(MANIFEST, &[("a/.cargo/config.toml", "")]).contains("`.cargo`"));
}

#[test]
fn a_lab_can_depend_on_an_earlier_one() {
    let lab3 = "[package]\nname = \"lab3\"\n[dependencies]\nlab2 = { path = \"../lab2\" }\n\
                [dev-dependencies]\nproptest = \"1\"\n[features]\nx = []\n[profile.dev]\nopt-level = 1";
    let read = of(&[
        ("3/Cargo.toml", lab3),
        ("3/src/lib.rs", ""),
        ("2/Cargo.toml", MANIFEST),
        ("2/src/lib.rs", ""),
    ])
    .unwrap();
    assert_eq!(read.crates[1].dependencies, BTreeSet::from(["lab2".to_string()]));
}
