//! The published mistakes.

use protocols::versions;

/// These take more runs than a test should.
const TOO_RARE: [&str; 2] = ["kafka::JoinsBeforeEpochStart", "viewstamped::ForgetsViewChange"];

#[test]
fn the_default_seeds_find_the_mistakes_and_tell_them_briefly() {
    for version in versions().iter().filter(|it| !it.is_correct && !TOO_RARE.contains(&&*it.name)) {
        let failure = version.run(0..1_000).expect_err(&version.name);
        let is_property = ["always", "eventually"].iter().any(|it| failure.reason.starts_with(it));
        let is_short = failure.deviations <= 6 && failure.to_string().lines().count() <= 60;
        assert!(is_property && is_short, "{}: {failure}", version.name);
    }
}

#[test]
fn the_correct_versions_raise_no_alarm() {
    for version in versions().iter().filter(|it| it.is_correct) {
        version.run(0..1_000).expect(&version.name);
    }
}
