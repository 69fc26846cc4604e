//! Tests what the reports say about final points, safety properties and hidden seeds.

use super::*;
use crate::late::Late;
use crate::report::{self, Extras, Visibility};
use crate::score::{HandIn, Scored, Scoring};

/// Returns 7.50 of 10 points in 2A, which has 40 points, for a submission that is late.
fn late(days: u64) -> Scored {
    let mut grade = everything();
    grade.labs.truncate(1);
    grade.labs[0].scenarios.truncate(2);
    let weights = [("2a".to_string(), 4000)].into();
    let uncapped = Scoring { safety_cap: None, ..Scoring::default() };
    let scoring = Scoring { weights, daily_penalty: 1000, max_penalty: 5000, ..uncapped };
    scoring.apply("folder", grade, HandIn { late: Late::Days(days), attempt: None })
}

fn for_student(result: &Scored, hidden: Visibility) -> BTreeMap<String, String> {
    let folder = tempfile::tempdir().unwrap();
    write_scored(folder.path(), result, hidden).unwrap();
    files(folder.path())
}

fn for_teacher(result: Scored) -> BTreeMap<String, String> {
    let folder = tempfile::tempdir().unwrap();
    write_summary(folder.path(), &[result], &Extras::default()).unwrap();
    files(folder.path())
}

#[test]
fn the_penalty_applies_after_the_weights_up_to_its_maximum() {
    assert_eq!([1, 2, 9, u64::MAX].map(|it| late(it).score.credit()), [2700, 2400, 1500, 1500]);
    let files = for_student(&late(2), Visibility::Visible);
    assert!(files["index.html"].contains("<b>24.00</b> of 40 points"));
    assert!(files["index.html"].contains("2 days late, which costs 20% of 30.00 points"));
    let json = |name: &str| serde_json::from_str::<Value>(&files[name]).unwrap();
    assert_eq!(json("results.json")["score"], 24.0);
    assert_eq!(json("grade.json")["final"]["credit"], 24.0);
    assert_eq!(json("grade.json")["credit"], 7.5);
    let table = &for_teacher(late(2))["grades.csv"];
    assert!(table.contains(",4X,final,final of,days late,penalty %,attempt\r\n"), "{table}");
    assert!(table.contains(",graded,24.00,40,30.00,"), "{table}");
    assert!(table.ends_with(",24.00,40,2,20,\r\n"), "{table}");
}

#[test]
fn the_page_counts_a_lab_that_is_missing_like_the_sheet() {
    let mut grade = everything();
    let (assignment, all) = (grade.labs.clone(), grade.points());
    grade.labs.truncate(1);
    let scoring = Scoring { assignment, ..Scoring::default() };
    let result = scoring.apply("folder", grade, HandIn::default());
    let page = &for_student(&result, Visibility::Visible)["index.html"];
    assert!(page.contains(&format!("</b> of {all} points</p>")), "{page}");
}

#[test]
fn the_summary_links_to_the_folder_and_marks_safety_violations() {
    let summary = &for_teacher(late(1))["summary.html"];
    assert!(summary.contains("href=\"./folder/index.html\""), "{summary}");
    assert!(summary.contains("violates safety: election safety"), "{summary}");
    let mut slow = late(1);
    slow.grade.labs[0].scenarios[1].failures[0].reason = Reason::Property("progress".into());
    assert!(!for_teacher(slow)["summary.html"].contains("class=\"unsafe\""));
}

#[test]
fn only_the_teacher_gets_the_details_of_hidden_seeds() {
    let result = plain(&everything());
    assert!(report::hidden::text(&result.grade).unwrap().contains(SECRET));
    let mut texts: Vec<String> =
        for_student(&result, Visibility::AfterDueDate).into_values().collect();
    texts.push(report::as_text(&result));
    assert!(texts.iter().all(|it| !it.contains(SECRET)));
    assert!(report::as_text(&result).contains("run snapshot_4x --graded --seeds 200"));
}

#[test]
fn the_visible_results_in_gradescope_do_not_depend_on_hidden_seeds() {
    let visible = |grade: &Grade| {
        let files = for_student(&plain(grade), Visibility::AfterDueDate);
        let results: Value = serde_json::from_str(&files["results.json"]).unwrap();
        let mut tests = results["tests"].as_array().unwrap().clone();
        assert_eq!(tests.last().unwrap()["visibility"], "after_due_date");
        tests.retain(|it| it["visibility"] == "visible");
        assert_eq!(tests.len(), 4);
        (results["output"].clone(), tests)
    };
    let mut better = everything();
    let scenario = &mut better.labs[1].scenarios[0];
    (scenario.passed, scenario.failures) = (30, Vec::new());
    assert_eq!(visible(&better), visible(&everything()));
}

/// Returns a grade with 95 of 100 points in lab 2, where one run fails, and 100 in lab 3.
fn nearly_perfect(failure: RunFailure) -> Grade {
    let mut failed = scenario("one_2b", "", 30, 5);
    (failed.passed, failed.failures) = (29, vec![failure]);
    let labs = vec![
        LabGrade { lab: Lab::Lab2, scenarios: vec![scenario("one_2a", "", 70, 5), failed] },
        LabGrade { lab: Lab::Lab3, scenarios: vec![scenario("one_3a", "", 100, 5)] },
    ];
    Grade { labs, ..everything() }
}

fn corrupting() -> Grade {
    nearly_perfect(hidden(8, Reason::of_property("log matching")))
}

fn capped(percent: u64, grade: Grade) -> Scored {
    let scoring = Scoring { safety_cap: Some(percent), ..Scoring::default() };
    scoring.apply("folder", grade, HandIn::default())
}

#[test]
fn the_cap_lowers_only_the_lab_that_violates_safety() {
    assert_eq!(plain(&corrupting()).score.credit(), 17_000);
    for (percent, credit) in [(0, 10_000), (70, 17_000), (99, 19_500)] {
        let score = capped(percent, corrupting()).score;
        assert_eq!((score.credit(), score.points()), (credit, 20_000));
    }
}

#[test]
fn the_cap_applies_to_the_graded_parts_between_weights_and_penalty() {
    let mut grade = corrupting();
    grade.labs.truncate(1);
    grade.labs[0].scenarios.remove(0);
    assert_eq!(capped(70, grade.clone()).score.credit(), 2100);
    let scoring = Scoring {
        weights: [("2b".to_string(), 6000)].into(),
        safety_cap: Some(70),
        daily_penalty: 1000,
        max_penalty: 5000,
        ..Scoring::default()
    };
    let score = scoring.apply("folder", grade, HandIn { late: Late::Days(1), attempt: None }).score;
    assert_eq!(score.credit(), 3780);
    assert!(score.explanation()[2].ends_with("costs 10% of 42.00 points."));
}

#[test]
fn a_slow_or_unfinished_solution_is_not_capped() {
    let is_capped = |failure| capped(70, nearly_perfect(failure)).score.credit() < 19_500;
    for reason in [Reason::Time, Reason::Deadlock, Reason::Memory, Reason::NotDeterministic] {
        assert!(!is_capped(hidden(1, reason)));
    }
    for (text, expected) in [
        ("time limit", false),
        ("step limit", false),
        ("progress", false),
        ("agreement", false),
        ("linearizability undecided", false),
        ("panic: log matching", false),
        ("not written yet", false),
        ("submit returns: increment 2 returned 3", false),
        ("exactly once: Increment(7) was submitted once, but a server applies it again", true),
        ("expected reply: Put returned Maybe instead of Ok", false),
        ("reply: Put returned WrongVersion instead of Maybe", true),
    ] {
        let mut failure = hidden(1, Reason::of_property(text.split(':').next().unwrap()));
        failure.facts = Some(Facts { text: text.into(), ..Facts::default() });
        assert_eq!(is_capped(failure), expected, "{text}");
    }
}

#[test]
fn each_report_has_the_cap_and_its_reason() {
    let result = capped(70, corrupting());
    let mut files = for_student(&result, Visibility::Visible);
    files.insert("text".into(), report::as_text(&result));
    let reason = "Lab 2 violates safety (log matching: one_2b, hidden seed #8), so it gets at most \
                  70% of its points, which is 70. This cap costs 25.00 points, which all scenarios share.";
    for name in ["index.html", "junit.xml", "results.json", "text"] {
        assert!(files[name].contains(reason), "{}", files[name]);
    }
    assert!(files.values().all(|it| !it.contains(SECRET)));
    assert!(files["index.html"].contains("<b>170.00</b> of 200 points"));
    let json = |name: &str| serde_json::from_str::<Value>(&files[name]).unwrap();
    assert_eq!(json("results.json")["score"], 170.0);
    assert_eq!(json("grade.json")["final"]["credit"], 170.0);
    assert_eq!(json("grade.json")["final"]["safety_cap"]["labs"][0]["property"], "log matching");
    let files = for_teacher(result);
    assert!(files["grades.csv"].ends_with(",170.00,200,,0,,25.00,log matching\r\n"));
    assert!(files["summary.html"].contains("170.00 of 200"));
    assert!(files["summary.html"].contains("<td>graded, capped<br/>"));
    assert!(files["summary.html"].contains("lab 2 is capped at 70 points"));
}

/// Adds up a field of each object in an array, in hundredths.
fn sum(array: &Value, field: &str) -> i64 {
    let numbers = array.as_array().unwrap().iter().filter_map(|it| it[field].as_f64());
    numbers.map(|it| (it * 100.0).round() as i64).sum()
}

#[test]
fn the_parts_and_scenarios_of_each_report_add_up_to_the_capped_points() {
    let result = plain(&corrupting());
    let files = for_student(&result, Visibility::AfterDueDate);
    let json = |name: &str| serde_json::from_str::<Value>(&files[name]).unwrap();
    assert_eq!(sum(&json("results.json")["tests"], "score"), 17_000);
    let grade = json("grade.json");
    assert_eq!((&grade["credit"], sum(&grade["labs"], "credit")), (&170.0.into(), 17_000));
    assert_eq!(sum(&grade["labs"][0]["scenarios"], "credit"), 7_000);
    assert!(files["junit.xml"].contains("18.43 of 30 points"), "{}", files["junit.xml"]);
    assert_eq!(result.score.by_part(), "2A 51.57 of 70, 2B 18.43 of 30, 3A 100.00 of 100");
    let text = report::as_text(&result);
    let summary = for_teacher(result);
    assert!(summary["grades.csv"].contains(",\"graded, capped\",170.00,200,51.57,18.43,"));
    for text in files.values().chain(summary.values()).chain([&text]) {
        assert!(!text.contains("95.0"), "{text}");
    }
}

#[test]
fn weighted_scenarios_add_up_to_the_capped_points() {
    let weights = [("2a".to_string(), 1_000), ("2b".to_string(), 9_000)].into();
    let scoring = Scoring { weights, ..Scoring::default() };
    let result = scoring.apply("folder", corrupting(), HandIn::default());
    let results = &for_student(&result, Visibility::Visible)["results.json"];
    let results: Value = serde_json::from_str(results).unwrap();
    assert_eq!((&results["score"], sum(&results["tests"], "score")), (&170.0.into(), 17_000));
}

#[test]
fn a_scenario_without_points_caps_its_lab() {
    let mut grade = corrupting();
    grade.labs.truncate(1);
    grade.labs[0].scenarios[1].points = 0;
    assert_eq!(plain(&grade).score.by_part(), "2A 49.00 of 70");
}

#[cfg(unix)]
#[test]
fn other_users_can_read_no_report() {
    use std::os::unix::fs::PermissionsExt;
    let (out, result) = (tempfile::tempdir().unwrap(), capped(70, corrupting()));
    let path = |name: &str| out.path().join(name);
    // These are left from an earlier version.
    for (folder, file) in [(".kept", ".kept/folder.txt"), ("folder", "grades.csv")] {
        fs::create_dir(path(folder)).unwrap();
        fs::write(path(file), "").unwrap();
        fs::set_permissions(path(file), PermissionsExt::from_mode(0o644)).unwrap();
    }
    let saved = crate::saved_grades::SavedGrades::open(out.path(), &path("grades.csv"), false);
    saved.unwrap().save("folder", 0, &result.grade).unwrap();
    write_scored(&path("folder"), &result, Visibility::Visible).unwrap();
    report::write_hidden(out.path(), &result).unwrap();
    write_summary(out.path(), &[result], &Extras::default()).unwrap();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode(&path(".kept")), 0o700);
    let entries = ["", ".kept", "folder"].map(|it| fs::read_dir(path(it)).unwrap());
    let files =
        entries.into_iter().flatten().map(|it| it.unwrap().path()).filter(|it| it.is_file());
    assert_eq!(files.map(|it| mode(&it)).collect::<Vec<_>>(), [0o600; 8]);
}

#[test]
fn gradescope_hides_a_cap_like_the_hidden_seeds() {
    let files = for_student(&capped(70, corrupting()), Visibility::AfterDueDate);
    let mut results: Value = serde_json::from_str(&files["results.json"]).unwrap();
    assert!(results.to_string().contains("Lab 2 violates"));
    results["tests"].as_array_mut().unwrap().retain(|it| it["visibility"] == "visible");
    let shown = results.to_string();
    assert!(shown.contains("at most 70%") && !shown.contains("log matching"), "{shown}");
}
