//! Finds the files to grade in the exports of platforms.

use super::*;
use crate::platform::{Origin, Platform};

/// Returns an archive with a lab whose only source is this text.
fn lab(text: &str) -> Vec<u8> {
    zipped(&[LAB2[0], ("src/lib.rs", text)])
}

/// Returns the students of an export. Each has the source that is graded, or the error.
fn graded(files: &[(&str, Vec<u8>)]) -> Vec<(Source, String)> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("export.zip");
    fs::write(&path, zipped(files)).unwrap();
    let students = class::students(&path, Path::new("grades")).unwrap();
    assert!(class::is_class(&students));
    let text = |source: &Source| match Submission::read_from(source, &Selection::default()) {
        Ok(read) => read.crates[0].files["src/lib.rs"].clone() + &read.remarks.concat(),
        Err(why) => why.concat(),
    };
    students.iter().map(|it| (it.clone(), text(it))).collect()
}

#[test]
fn the_latest_attempt_with_files_counts_in_blackboard() {
    let students = graded(&[
        ("Lab 2_a_attempt_2026-01-02-10-00-00_lab2.zip", lab("new")),
        ("Lab 2_a_attempt_2026-01-02-10-00-00.txt", Vec::new()),
        ("Lab 2_a_attempt_2026-01-01-10-00-00_lab2.zip", lab("old")),
        ("Lab 2_a_attempt_2026-01-03-10-00-00.txt", Vec::new()),
        ("Lab 2_b_attempt_2026-01-01-10-00-00.txt", Vec::new()),
    ]);
    let [(a, text), (b, _)] = &students[..] else { panic!("{students:?}") };
    let attempt = a.origin.as_ref().and_then(Origin::attempt).unwrap().to_string();
    assert_eq!([text, &attempt, &b.name], ["new", "2026-01-02 10:00:00", "Lab 2_b"]);
}

#[test]
fn canvas_keeps_late_marks_links_and_the_latest_upload() {
    let students = graded(&[
        ("a_LATE_11_99_lab2.zip", lab("old")),
        ("a_LATE_11_100_lab2.zip", lab("new")),
        ("b_12_link.html", Vec::new()),
    ]);
    let late = Origin::Canvas { id: "11".into(), is_late: true, has_files: true };
    assert_eq!((&students[0].0.origin, &*students[0].1), (&Some(late), "new"));
    assert!(students[1].1.starts_with("it is only a link"), "{students:?}");
}

#[test]
fn a_name_in_canvas_can_have_underscores() {
    let students = graded(&[
        ("a_11_901_lab2.zip", lab("a")),
        ("b_12_902_lab2.zip", lab("b")),
        ("c_d_LATE_13_903_lab2.zip", lab("c")),
        ("c_d_LATE_13_904_report.pdf", Vec::new()),
        ("e_f_14_link.html", Vec::new()),
    ]);
    let names: Vec<&str> = students.iter().map(|it| it.0.name.as_str()).collect();
    assert_eq!(names, ["a_11", "b_12", "c_d_13", "e_f_14"]);
    let late = Origin::Canvas { id: "13".into(), is_late: true, has_files: true };
    assert_eq!(students[2].0.origin, Some(late));

    let own = [("lab2_a_2026_12_01.zip", lab("a")), ("lab2_b_2026_12_01.zip", lab("b"))];
    assert_eq!(graded(&own)[0].0.name, "lab2_a_2026_12_01");
}

#[test]
fn the_files_of_an_anonymous_student_stay_together() {
    let students = graded(&[
        ("anon_a1B2c_901_lab2.zip", lab("one")),
        ("anon_a1B2c_902_report.pdf", Vec::new()),
        ("LATE_anon_x9Yz8_903_lab2.zip", lab("two")),
    ]);
    let found: Vec<_> = students.iter().map(|(it, text)| format!("{} {text}", it.name)).collect();
    assert_eq!(found, ["anon_a1B2c one", "anon_x9Yz8 two"]);
}

#[test]
fn the_name_of_an_upload_does_not_change_the_platform() {
    let students = graded(&[
        ("a_11_901_my_assignsubmission_file.zip", lab("a")),
        ("b_12_902_my_attempt_2026-01-01-10-00-00_lab2.zip", lab("b")),
    ]);
    for (source, _) in &students {
        assert_eq!(source.origin.as_ref().unwrap().platform(), Platform::Canvas);
    }
}

#[test]
fn the_choice_among_archives_is_explained() {
    let students = graded(&[
        ("A_1_assignsubmission_file/lab2.zip", lab("old")),
        ("A_1_assignsubmission_file/lab2-final.zip", lab("new. ")),
        ("B_2_assignsubmission_file/one.zip", lab("one")),
        ("B_2_assignsubmission_file/other.zip", lab("other")),
        ("C_3_assignsubmission_file/lab2.7z", Vec::new()),
    ]);
    let chosen = "new. Several archives have `lab2`. By its name, `lab2-final.zip` is graded.";
    assert_eq!(students[0].1, chosen);
    assert!(students[1].1.contains("occurs more than once"), "{students:?}");
    assert!(students[2].1.contains("can't open `files/lab2.7z`"), "{students:?}");
}

#[test]
fn an_export_of_gradescope_is_a_class_even_with_one_readable_submission() {
    let students = graded(&[
        ("export/submission_1/lab2.zip", lab("one")),
        ("export/submission_2/report.pdf", b"%PDF".to_vec()),
        ("export/submission_metadata.yml", Vec::new()),
    ]);
    assert_eq!(students.len(), 2);
}

#[test]
fn a_lone_source_only_has_to_name_the_trait() {
    let unfinished = "use lab::raft::Consensus;";
    let alone = read("a.zip", &zipped(&[("lib.rs", unfinished)])).unwrap();
    assert_eq!(alone.crates[0].lab, Lab::Lab2);
    let files = [("new/lib.rs", "impl Consensus for Raft {}"), ("old/lib.rs", unfinished)];
    assert_eq!(read("a.zip", &zipped(&files)).unwrap().crates.len(), 1);
}
