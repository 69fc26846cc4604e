//! The lines of the file `cluster` that say how clients log in. Version 0.8.0 skips them, and drops
//! them when it writes the file.

use super::Login;
use super::proofs::{Key, Keys};

const LOGINS: [(Login, &str); 3] =
    [(Login::Open, "open"), (Login::Password, "password"), (Login::Users, "users")];

/// The access of a server's latest start. The default stands for a file without these lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record {
    pub login: Login,
    pub has_tls: bool,
    /// False if an earlier program has written the data, until a majority has shown that `login`
    /// is no weaker than its own.
    pub is_checked: bool,
    /// Whether the server refuses the others unless they prove a password.
    pub needs_proofs: bool,
    pub keys: Keys,
}

impl Record {
    /// Returns whether the server waits for nothing that the other members could show.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_checked
            && !self.keys.has_former()
            && self.needs_proofs == (self.login != Login::Open)
    }

    pub(crate) fn text(&self) -> String {
        if *self == Self::default() {
            return String::new();
        }
        let login = LOGINS.iter().find(|it| it.0 == self.login).map_or("", |it| it.1);
        let mut text = format!("access {login}");
        for (is_set, word) in
            [(self.has_tls, " tls"), (self.is_checked, " checked"), (self.needs_proofs, " proofs")]
        {
            if is_set {
                text += word;
            }
        }
        if !self.keys.is_empty() {
            text += "\nsecret-keys";
        }
        for key in self.keys.former.iter().chain(&self.keys.present) {
            text.push(' ');
            text.extend(key.iter().map(|byte| format!("{byte:02x}")));
        }
        text + "\n"
    }

    /// Parses the lines `access` and `secret-keys`, without their first words. Until the server
    /// knows its passwords, all keys are former ones.
    pub(crate) fn parse(access: &str, keys: &str) -> Option<Self> {
        let words: Vec<_> = access.split_whitespace().collect();
        let Some(first) = words.first() else { return Some(Self::default()) };
        let former = keys.split_whitespace().map(parse_key).collect::<Option<_>>()?;
        Some(Self {
            login: LOGINS.iter().find(|it| it.1 == *first)?.0,
            has_tls: words.contains(&"tls"),
            is_checked: words.contains(&"checked"),
            needs_proofs: words.contains(&"proofs"),
            keys: Keys { present: Vec::new(), former },
        })
    }
}

fn parse_key(text: &str) -> Option<Key> {
    let byte = |at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    let bytes: Vec<_> = (0..text.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    bytes.try_into().ok()
}
