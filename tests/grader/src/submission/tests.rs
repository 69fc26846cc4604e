mod exports;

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
fn of(files: &[(&str, &str)]) -> Result<Submission, Vec<String>> {
    let mut tree = Tree::default();
    for (name, text) in files {
        tree.add((*name).to_string(), text.as_bytes()).unwrap();
    }
    Submission::of("ann".to_string(), &tree, &Selection::default())
}

/// Returns the errors about lab 2 with this manifest and these other files.
fn errors_of(manifest: &str, others: &[(&str, &str)]) -> String {
    let mut files = vec![("a/Cargo.toml", manifest), ("a/src/lib.rs", "")];
    files.extend_from_slice(others);
    of(&files).unwrap_err().join("\n")
}

/// Reads a submission from a file with this name and content.
fn read(name: &str, content: &[u8]) -> Result<Submission, Vec<String>> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(name);
    fs::write(&path, content).unwrap();
    read_all(&path)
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

fn read_all(path: &Path) -> Result<Submission, Vec<String>> {
    Submission::read_from(&Source::whole(path), &Selection::default())
}

#[test]
fn the_skeletons_can_be_read() {
    let labs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/labs");
    for lab in Lab::all() {
        let read = read_all(&labs.join(lab.package())).unwrap();
        assert_eq!(read.name, lab.package());
        let [it] = &read.crates[..] else { panic!("{read:?}") };
        assert_eq!(it.lab, lab);
        assert!(it.files.contains_key("src/lib.rs") && !it.files.contains_key("src/main.rs"));
        assert!(it.dependencies.contains("lab") && it.dependencies.contains("serde"));
    }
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
    let expected = Submission { name: "ann".to_string(), ..of(&LAB2).unwrap() };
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
    let read = read_all(&lab).unwrap();
    assert_eq!(read.crates[0].files.keys().collect::<Vec<_>>(), ["src/lib.rs"]);
}

#[test]
fn archive_bombs_are_refused() {
    let zeros = vec![0; 20 << 20];
    let mut header = tar::Header::new_ustar();
    header.set_path("target/a").unwrap();
    header.set_size(2 * archive::TAR_BYTES);
    header.set_cksum();
    let endless = std::io::Read::chain(&header.as_bytes()[..], std::io::repeat(0));
    let error = archive::walk_tar(endless, &|_| false, &mut |_, _| Ok(None)).unwrap_err();
    assert!(error.contains("pack it without `target`"), "{error}");
    let built = [(LAB2[0].0, LAB2[0].1.as_bytes()), ("src/lib.rs", b""), ("target/a.rs", &zeros)];
    assert!(read("a.tar", &tarred(&built)).is_ok());
    let errors = read("a.zip", &zipped(&[("src/lib.rs", &zeros)])).unwrap_err();
    assert!(errors[0].contains("`src/lib.rs` is larger"), "{errors:?}");
    let names: Vec<_> = (0..20).map(|number| format!("src/{number}.rs")).collect();
    let many: Vec<_> = names.iter().map(|name| (name.as_str(), &zeros[..1 << 20])).collect();
    assert_eq!(read("a.zip", &zipped(&many)).unwrap_err(), [tree::too_large()]);
}

#[test]
fn too_many_files_are_refused() {
    let names: Vec<_> = (0..5000).map(|number| format!("src/{number}.rs")).collect();
    let files: Vec<_> = names.iter().map(|name| (name.as_str(), "")).collect();
    for (name, content) in [("a.zip", zipped(&files)), ("a.tar", tarred(&files))] {
        let errors = read(name, &content).unwrap_err();
        assert!(errors[0].contains("more than 4000"), "{errors:?}");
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
    assert!(read_all(Path::new("/nowhere")).unwrap_err()[0].contains("can't read `/nowhere`"));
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
fn labs_can_be_eight_folders_deep() {
    let at = |folder: &str| {
        let manifest = format!("{folder}Cargo.toml");
        of(&[(&manifest, MANIFEST), (&format!("{folder}src/lib.rs"), "")])
    };
    assert!(at("").is_ok() && at("a/b/c/d/e/f/g/h/").is_ok());
    assert!(at("a/b/c/d/e/f/g/h/i/").unwrap_err()[0].contains("no lab found"));
    let other = "[package]\nname = \"homework\"";
    let errors = of(&[("Cargo.toml", other), ("a/Cargo.toml", "[workspace]")]).unwrap_err();
    assert_eq!(
        errors,
        [
            "no lab found: hand in a lab's folder or its `src`, also in a .zip, .tar or .tar.gz. A Cargo.toml, at most 8 folders deep, must contain a package named `lab2`, `lab3`, \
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
fn a_copy_beside_a_lab_is_ignored() {
    let read = of(&[
        ("labs/lab2 - Copy/Cargo.toml", MANIFEST),
        ("labs/lab2 - Copy/src/lib.rs", "old"),
        ("labs/lab2/Cargo.toml", MANIFEST),
        ("labs/lab2/src/lib.rs", "new"),
    ])
    .unwrap();
    assert_eq!(read.crates[0].files["src/lib.rs"], "new");
    assert_eq!(read.remarks, ["`labs/lab2/` is graded, and not `labs/lab2 - Copy/`."]);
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
    assert!(Lab::all().map(Lab::package).eq(admission::LABS));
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

fn labs_of(source: &Source, selection: &Selection) -> Result<Vec<Lab>, Vec<String>> {
    let read = Submission::read_from(source, selection)?;
    Ok(read.crates.iter().filter(|it| !it.is_skeleton).map(|it| it.lab).collect())
}

#[test]
fn only_begun_labs_count_and_their_sources_are_enough() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let selection = Selection::new(&root, Parts::all()).unwrap();
    assert!(labs_of(&Source::whole(&root), &selection).unwrap_err()[0].contains("no lab is begun"));
    for lab in Lab::all() {
        // Only `src` of each lab is there, with the line ends of Windows.
        let folder = tempfile::tempdir().unwrap();
        for other in Lab::all() {
            let files = handout::skeleton(&root, other.package(), |_| false).unwrap();
            for (name, bytes) in files.iter().filter(|(name, _)| name.starts_with("src/")) {
                let path = folder.path().join(other.package()).join(name);
                let more = if other == lab { "struct Begun;" } else { "// later" };
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, str::from_utf8(bytes).unwrap().replace('\n', "\r\n") + more)
                    .unwrap();
            }
        }
        let source = Source::whole(folder.path());
        assert_eq!(labs_of(&source, &selection), Ok(vec![lab]));
        let read = Submission::read_from(&source, &selection).unwrap();
        let own = read
            .crates
            .last()
            .unwrap()
            .dependencies
            .iter()
            .filter(|it| Lab::of_package(it).is_some());
        let bases = handout::LABS.iter().find(|it| it.0 == lab.package()).unwrap().1;
        assert_eq!(own.collect::<Vec<_>>(), bases, "{lab:?}");
    }
}

#[test]
fn exports_of_platforms_have_a_submission_for_each_student() {
    let (packed, raft) = (zipped(&LAB2), b"impl Consensus for Raft {} mod log;");
    let files: [(&str, &[u8]); 11] = [
        ("export/Ann Lee_4711_assignsubmission_file/lab2.zip", &packed),
        ("export/Bo_4712_assignsubmission_file_lab2.zip", &packed),
        ("export/cy_LATE_17_815_lib-1.rs", raft),
        ("export/cy_LATE_17_816_log.rs", b""),
        ("export/Lab 2_di_attempt_2026-01-31-23-59-00.txt", b""),
        ("export/Lab 2_di_attempt_2026-01-31-23-59-00_my_lab.zip", &packed),
        ("export/lab-2-eve/docs/labs/lab2/Cargo.toml", MANIFEST.as_bytes()),
        ("export/lab-2-eve/docs/labs/lab2/src/lib.rs", b""),
        ("export/fay.7z", b""),
        ("export/gus_18_817_lab2.zip", &packed),
        ("export/submission_metadata.yml", b""),
    ];
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    fs::write(path("all.zip"), zipped(&files)).unwrap();
    for (name, content) in files {
        fs::create_dir_all(path(name).parent().unwrap()).unwrap();
        fs::write(path(name), content).unwrap();
    }
    fs::create_dir(path("export/grades")).unwrap();
    for export in ["all.zip", "export"] {
        let students = class::students(&path(export), &path("export/grades")).unwrap();
        assert!(class::is_class(&students));
        let files = |it: &Source| {
            Submission::read_from(it, &Selection::default())
                .map_or(0, |it| it.crates[0].files.len())
        };
        let found: Vec<_> = students.iter().map(|it| (it.name.as_str(), files(it))).collect();
        assert_eq!(
            found,
            [
                ("Ann Lee_4711", 1),
                ("Bo_4712", 1),
                ("Lab 2_di", 1),
                ("cy_17", 2),
                ("fay.7z", 0),
                ("gus_18", 1),
                ("lab-2-eve", 1)
            ]
        );
    }
    let copies = ["lab2", "lab2-old"]
        .map(|it| LAB2.map(|(name, text)| (format!("{it}/{name}"), text)))
        .concat();
    fs::write(
        path("one.zip"),
        zipped(&copies.iter().map(|(name, text)| (name.as_str(), text)).collect::<Vec<_>>()),
    )
    .unwrap();
    assert!(!class::is_class(&class::students(&path("one.zip"), &path("grades")).unwrap()));
}

#[test]
fn equal_names_are_told_apart_by_their_folders() {
    let names = |paths: &[&str]| -> Vec<String> {
        let paths: Vec<_> = paths.iter().map(Into::into).collect();
        class::named_apart(&paths).into_iter().map(|it| it.name).collect()
    };
    assert_eq!(names(&["in/ann/docs/labs", "in/bo/docs/labs"]), ["ann", "bo"]);
    assert_eq!(
        names(&["ann/lab2.zip", "ann/lab3", "bo/lab2"]),
        ["ann-lab2", "ann-lab3", "bo-lab2"]
    );
    assert_eq!(names(&["x/ann.zip", "y/bo"]), ["ann", "bo"]);
}

#[test]
fn loose_files_and_copies_inside_a_crate() {
    let raft = "impl Consensus for Raft {}";
    let files = |names: &[(&str, &str)]| {
        let read = read("a.zip", &zipped(names)).unwrap();
        read.crates.iter().flat_map(|it| it.files.keys().cloned()).collect::<Vec<_>>()
    };
    assert_eq!(files(&[LAB2[0], ("lib.rs", raft), ("log.rs", "")]), ["src/lib.rs", "src/log.rs"]);
    assert_eq!(files(&[LAB2[0], LAB2[1], ("old/lib.rs", raft)]), ["src/lib.rs"]);
    assert_eq!(
        files(&[("src/lib.rs", "use lab::kvraft::{kv, rsm::Config}; impl Lab4A for Lab {}")]),
        ["src/lib.rs"]
    );
}

#[test]
fn no_student_of_a_class_is_dropped_or_merged() {
    let (folder, packed) = (tempfile::tempdir().unwrap(), zipped(&LAB2));
    let names = ["cs_6_824_ann.zip", "cs_6_824_bo.zip", "cy.tar.zst", "lab2.zip"];
    for name in names {
        fs::write(folder.path().join(name), &packed).unwrap();
    }
    let students = class::students(folder.path(), Path::new("grades")).unwrap();
    assert!(class::is_class(&students));
    assert_eq!(
        students.iter().map(|it| &it.name).collect::<Vec<_>>(),
        names.map(|it| it.trim_end_matches(".zip"))
    );
}

#[test]
fn an_export_is_a_class_even_if_no_lab_occurs_twice() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("Ann_1_assignsubmission_file_a.zip"), zipped(&LAB2)).unwrap();
    fs::write(folder.path().join("Bo_2_assignsubmission_file_b.pdf"), "").unwrap();
    assert!(class::is_class(&class::students(folder.path(), Path::new("grades")).unwrap()));
}
