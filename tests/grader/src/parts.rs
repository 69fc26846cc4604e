//! The parts of the labs that are graded.

use crate::lab::{Lab, all_parts};
use scenarios::catalogue::{base_of, nearest};
use serde::{Deserialize, Serialize};

/// Each extra part, and the last part of its lab.
const EXTRAS: [(&str, &str); 3] = [("2x", "2d"), ("3x", "3b"), ("4x", "4b")];

/// The parts that are graded: some or all. Serialized as a list of names, or as `null` for all.
///
/// ```
/// use grader::{lab::Lab, parts::Parts};
/// let parts = Parts::named(&["2B", "2a"])?;
/// assert_eq!(parts.titles().unwrap(), "2A, 2B");
/// assert!(parts.has("2a") && !parts.has("2c"));
/// assert!(parts.include(Lab::Lab2) && !parts.include(Lab::Lab3));
/// assert!(Parts::all().has("4x"));
/// assert!(Parts::named(&["2e"]).unwrap_err().contains("2a, 2b, 2c, 2d"));
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Parts(Option<Vec<String>>);

impl Parts {
    /// Selects every part of every lab.
    pub fn all() -> Self {
        Self(None)
    }

    /// Selects parts by their names, ignoring case.
    ///
    /// # Errors
    /// If a part is unknown. The error suggests similar names.
    pub fn named<S: AsRef<str>>(names: &[S]) -> Result<Self, String> {
        let names: Vec<String> = names.iter().map(|it| it.as_ref().trim().to_lowercase()).collect();
        let names: Vec<&str> = names.iter().map(|it| base_of(it)).collect();
        if let Some(name) = names.iter().find(|it| all_parts().all(|part| part != **it)) {
            let like = nearest(name, all_parts());
            let like =
                if like.is_empty() { all_parts().map(str::to_string).collect() } else { like };
            return Err(format!("there is no part `{name}`: use one of {}", like.join(", ")));
        }
        let is_named = |part: &&str| names.contains(part);
        Ok(Self(Some(all_parts().filter(is_named).map(str::to_string).collect())))
    }

    /// Whether a part is selected.
    pub fn has(&self, part: &str) -> bool {
        self.0.as_ref().is_none_or(|names| names.iter().any(|it| it == part))
    }

    /// Whether any part of a lab is selected.
    pub fn include(&self, lab: Lab) -> bool {
        all_parts().any(|part| lab.has(part) && self.has(part))
    }

    /// Whether the scenarios of a part are run. Some solutions that lose data pass all but the
    /// extra part of their lab. So that part runs whenever the lab is finished, if only for the
    /// safety cap.
    pub(crate) fn is_run(&self, part: &str) -> bool {
        self.has(part) || EXTRAS.iter().any(|(extra, last)| *extra == part && self.has(last))
    }

    /// Returns the selected parts as text, such as `2A, 2B`, or `None` if all parts are selected.
    pub fn titles(&self) -> Option<String> {
        self.0.as_ref().map(|names| names.join(", ").to_uppercase())
    }

    /// Checks that each selected part belongs to one of these labs.
    ///
    /// # Errors
    /// If a selected part belongs to none of these labs. The error lists the parts that can be selected.
    pub(crate) fn check(&self, labs: &[Lab]) -> Result<(), String> {
        let is_in = |part: &str| labs.iter().any(|lab| lab.has(part));
        let Some(part) = self.0.iter().flatten().find(|part| !is_in(part)) else { return Ok(()) };
        let present: Vec<&str> = all_parts().filter(|part| is_in(part)).collect();
        Err(format!(
            "no submission contains part `{part}`. These parts are present: {}",
            present.join(", ")
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lab::Lab;

    #[test]
    fn errors_list_the_possible_parts() {
        let parts = Parts::named(&["2a", "4x"]).unwrap();
        assert_eq!(parts.check(&[Lab::Lab2, Lab::Lab4B]), Ok(()));
        assert_eq!(Parts::all().check(&[]), Ok(()));
        assert_eq!(
            parts.check(&[Lab::Lab2]).unwrap_err(),
            "no submission contains part `4x`. These parts are present: 2a, 2b, 2c, 2d, 2x"
        );
        let error = Parts::named(&["everything"]).unwrap_err();
        assert!(error.starts_with("there is no part `everything`: use one of 2a, "), "{error}");
    }

    #[test]
    fn all_parts_are_serialized_as_null() {
        let parts = Parts::named(&["2b"]).unwrap();
        let json = serde_json::to_string(&(&parts, Parts::all())).unwrap();
        assert_eq!(json, r#"[["2b"],null]"#);
        let read: (Parts, Parts) = serde_json::from_str(&json).unwrap();
        assert_eq!(read, (parts, Parts::all()));
    }
}
