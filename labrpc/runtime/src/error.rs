//! Why a node can't run, and what its operator can do about it.

use std::fmt;
use std::path::PathBuf;

/// Why a node could not start, or had to stop.
///
/// The runtime doesn't know the commands of the program around it. If the operator needs one of
/// them, the error has a [`Remedy`], and its text ends with that step, as in "Otherwise, replace
/// the server". The program can append how its users do that: " with 'my-server add'".
#[derive(Clone)]
pub struct Error {
    text: String,
    remedy: Option<Remedy>,
    /// What kind of problem it is.
    pub cause: Cause,
    /// Whether the node has only given up a wait, because it was told to stop.
    pub(crate) is_stop: bool,
}

/// The causes of an [`Error`] that a program may want to tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Another program listens on a port.
    AddressInUse,
    /// Another server uses the data directory.
    FolderInUse,
    /// The data directory has a format that this program doesn't know.
    UnknownFormat,
    /// Durable data is damaged or missing.
    Damaged,
    /// The system has refused an operation on a file.
    Disk,
    /// None of the above.
    Other,
}

/// What the operator must do before a server can run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// Prepare this data directory to [rejoin](crate::mark_rejoining) the cluster.
    Rejoin(PathBuf),
    /// Prepare another data directory to rejoin the cluster, because the present one is damaged.
    RejoinElsewhere,
    /// Add a server with a membership change.
    AddServer,
    /// Repeat the interrupted [preparation](crate::fill_new_folder) of the data directory.
    PrepareAgain,
    /// Give the server its password or its certificates again, or allow it to run without them.
    AllowWeakerAccess,
}

impl Error {
    /// Creates an error whose `text` ends with the remedy.
    pub(crate) fn with_remedy(text: String, remedy: Remedy) -> Self {
        Self { remedy: Some(remedy), ..Self::from(text) }
    }

    pub(crate) fn because(self, cause: Cause) -> Self {
        Self { cause, ..self }
    }

    /// Returns the result of a node that has ended with this error.
    pub(crate) fn unless_stop(self) -> Result<(), Self> {
        if self.is_stop { Ok(()) } else { Err(self) }
    }

    /// Returns the step for which the operator needs a command of the program, if there is one.
    pub fn remedy(&self) -> Option<&Remedy> {
        self.remedy.as_ref()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Writes the same text as `Display`, because `unwrap` and `main` show this one.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for Error {}

impl From<String> for Error {
    fn from(text: String) -> Self {
        Self { text, remedy: None, cause: Cause::Other, is_stop: false }
    }
}
