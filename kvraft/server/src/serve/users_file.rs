//! The file of `--users-file`, which a server reads again whenever it changes.

use crate::spelling::{boolean, decode, invisible_mistake, warn_of_odd_password};
use kvraft_host::UserLogins;
use kvraft_redis::users::{CurrentUsers, DatabaseSet, Role, User, Users};
use kvraft_store::DATABASES;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fs, slice, thread};
use toml::{Table, Value};

/// How often the file is read. A change counts when it is seen twice, because an editor may be in
/// the middle of writing it.
const INTERVAL: Duration = Duration::from_millis(250);

const MAX_FILE_BYTES: u64 = 1 << 20;
const MAX_NAME_BYTES: usize = 100;

const EXAMPLE: &str = "Each user is a table such as [shop], with passwords = [\"…\"] and role = \
    \"read\", \"write\" or \"admin\", and perhaps databases = [0, 1]";

/// Reads the users, and starts a thread that keeps them up to date for as long as they are used.
pub(crate) fn watch(file: &Path) -> Result<Arc<CurrentUsers>, String> {
    let contents = read(file);
    let users = CurrentUsers::new(Users::new(parse_file(file, &contents)?));
    let (file, current) = (file.to_path_buf(), Arc::downgrade(&users));
    let thread = thread::Builder::new().name("users".into());
    let started = thread.spawn(move || follow(&file, contents, &current));
    started.map_err(|error| format!("can't start a thread: {error}"))?;
    Ok(users)
}

/// Returns what the rest of a server needs to know of its users.
pub(crate) fn logins(users: &Arc<CurrentUsers>) -> UserLogins {
    let (all, admins) = (Arc::clone(users), Arc::clone(users));
    UserLogins {
        check: Arc::new(move |password| all.get().log_in(None, password).is_some()),
        admin_passwords: Arc::new(move || admins.get().admin_passwords()),
    }
}

/// The bytes of the file, or why it can't be read.
type Contents = Result<Vec<u8>, String>;

fn read(file: &Path) -> Contents {
    let cannot_read = |error| format!("can't read it: {error}");
    let metadata = fs::metadata(file).map_err(cannot_read)?;
    if !metadata.is_file() || metadata.len() > MAX_FILE_BYTES {
        return Err(format!("it must be a regular file of at most {MAX_FILE_BYTES} bytes"));
    }
    fs::read(file).map_err(cannot_read)
}

fn follow(file: &Path, mut used: Contents, current: &Weak<CurrentUsers>) {
    let mut seen = used.clone();
    loop {
        #[expect(clippy::disallowed_methods, reason = "this thread does nothing else")]
        thread::sleep(INTERVAL);
        let Some(current) = current.upgrade() else { return };
        let contents = read(file);
        if contents != seen {
            seen = contents;
        } else if contents != used {
            let users = parse_file(file, &contents);
            current.set_file_invalid(users.is_err());
            match users {
                Ok(users) => {
                    log::info!("has read {} again: it has {} users", file.display(), users.len());
                    current.replace(Users::new(users));
                }
                Err(why) => log::error!("{why}. The users stay as they were"),
            }
            used = contents;
        }
    }
}

fn parse_file(file: &Path, contents: &Contents) -> Result<Vec<User>, String> {
    let users = contents
        .clone()
        .and_then(|bytes| parse(&decode(&bytes).ok_or("it isn't a text in UTF-8")?));
    users.map_err(|why| format!("--users-file {}: {why}", file.display()))
}

/// No error repeats a part of the text that may be a password.
fn parse(text: &str) -> Result<Vec<User>, String> {
    let table: Table = text.parse().map_err(|error: toml::de::Error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let number = before.split('\n').count();
        let line = text.lines().nth(number - 1).unwrap_or_default().trim_start();
        let advice = if let Some(advice) = invisible_mistake(line) {
            advice
        } else if line.starts_with('[') {
            "Name each user once, and put a name with special characters into quotes: [\"a@b\"]"
        } else if line.contains('\\') {
            "Put a password with a backslash into single quotes"
        } else {
            EXAMPLE
        };
        format!("line {number} isn't valid TOML. {advice}")
    })?;
    let mut users = Vec::new();
    for (name, fields) in &table {
        let Value::Table(fields) = fields else {
            return Err(format!("it has a line that belongs to no user. {EXAMPLE}"));
        };
        users.push(parse_user(name, fields).map_err(|why| format!("user {name:?}: {why}"))?);
    }
    let mut owners = BTreeMap::new();
    for user in &users {
        for password in &user.passwords {
            warn_of_odd_password(password, &format!("a password of user {:?}", user.name));
            if let Some(other) = owners.insert(password, &user.name).filter(|it| **it != user.name)
            {
                return Err(format!(
                    "the users {other:?} and {:?} have the same password. Give each its own, \
                     because a client can log in with the password alone",
                    user.name
                ));
            }
        }
    }
    if !users.iter().any(|user| user.role == Role::Admin) {
        return Err("no user has role = \"admin\". Backups and changes of servers need one".into());
    }
    Ok(users)
}

fn parse_user(name: &str, fields: &Table) -> Result<User, String> {
    if name.is_empty()
        || name.len() > MAX_NAME_BYTES
        || !name.bytes().all(|it| it.is_ascii_graphic())
    {
        return Err(format!("a name has 1 to {MAX_NAME_BYTES} ASCII characters, and no spaces"));
    }
    let (mut passwords, mut role, mut databases) = (Vec::new(), None, None);
    let mut may_flush = true;
    for (field, value) in fields {
        if fields.keys().any(|it| it != field && it.eq_ignore_ascii_case(field)) {
            return Err("it has a field twice, in upper and lower case".into());
        }
        match field.to_ascii_lowercase().as_str() {
            "password" | "passwords" => passwords.append(&mut parse_passwords(value)?),
            "role" => role = Some(parse_role(value)?),
            "database" | "databases" => {
                if databases.replace(parse_databases(value)?).is_some() {
                    log::warn!("user {name:?} has database and databases: only {field} counts");
                }
            }
            "flush" => may_flush = boolean(&as_text(value)).ok_or("flush is true or false")?,
            _ if value.is_table() => return Err("a name with a dot needs quotes: [\"a.b\"]".into()),
            _ => return Err("its only fields are passwords, role, databases and flush".into()),
        }
    }
    if passwords.is_empty() {
        return Err("it needs passwords = [\"…\"], with at least one".into());
    }
    let role = role.ok_or("it needs role = \"read\", \"write\" or \"admin\"")?;
    if role == Role::Admin && databases.is_some_and(|it| it != DatabaseSet::ALL) {
        return Err("an admin can't be limited to some databases, because a backup has all".into());
    }
    if role == Role::Admin && !may_flush {
        return Err("an admin may do everything: flush = false needs role = \"write\"".into());
    }
    Ok(User {
        name: name.into(),
        passwords,
        role,
        databases: databases.unwrap_or(DatabaseSet::ALL),
        may_flush,
    })
}

/// A single value counts as a list with that value.
fn as_list(value: &Value) -> &[Value] {
    value.as_array().map_or(slice::from_ref(value), Vec::as_slice)
}

/// Returns a single value without its quotes, and nothing for any other value.
fn as_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.trim().into(),
        Value::Integer(number) => number.to_string(),
        Value::Boolean(is_true) => is_true.to_string(),
        _ => String::new(),
    }
}

fn parse_passwords(value: &Value) -> Result<Vec<String>, String> {
    let password = |value: &Value| match value.as_str() {
        Some(text) if !text.is_empty() => Ok(text.to_string()),
        _ => Err("a password is a text in quotes, and can't be empty".to_string()),
    };
    as_list(value).iter().map(password).collect()
}

fn parse_role(value: &Value) -> Result<Role, String> {
    match as_text(value).to_ascii_lowercase().as_str() {
        "read" => Ok(Role::Read),
        "write" => Ok(Role::Write),
        "admin" => Ok(Role::Admin),
        _ => Err("its role is one of \"read\", \"write\" and \"admin\", each of which includes \
                  those before it"
            .into()),
    }
}

fn parse_databases(value: &Value) -> Result<DatabaseSet, String> {
    if as_list(value).is_empty() {
        return Err("it has no database. Leave the line out for all".into());
    }
    let mut databases = DatabaseSet::default();
    let items: Vec<_> = as_list(value).iter().map(as_text).collect();
    for number in items.iter().flat_map(|it| it.split(',')) {
        match number.trim().parse() {
            Ok(number @ ..DATABASES) => databases.insert(number),
            _ => {
                return Err(format!(
                    "its databases are numbers from 0 to {}, such as [0, 1]. Leave the line out \
                     for all",
                    DATABASES - 1
                ));
            }
        }
    }
    Ok(databases)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADMIN: &str = "[root]\npasswords = ['first']\nrole = 'admin'\n";

    #[test]
    fn the_documented_file_can_be_written_in_several_ways() {
        const GUIDE: &str = include_str!("../../../../docs/operate/ACCESS.md");
        let text = GUIDE.split("```toml\n").nth(1).and_then(|it| it.split("```").next()).unwrap();
        let parse = |bytes: Vec<u8>| parse_file(Path::new("users.toml"), &Ok(bytes)).unwrap();
        let expected = parse(text.into());
        assert!(expected.len() > 2);
        let on_windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for bytes in [
            on_windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            on_windows.into(),
            text.replace('"', "'").replace("passwords", "password").into(),
            text.replace("\"write\"", "\"Write\"").replace("[3]", "3").into(),
            text.replace("role", "Role").replace("false", "'No'").into(),
            text.replace("[0, 1]", "'0, 1'").replace("[3]", "['3']").into(),
        ] {
            assert!(parse(bytes) == expected);
        }
    }

    #[test]
    fn errors_name_the_cause_and_no_password() {
        for (text, why) in [
            ("[a]\npasswords = [secret]", "line 5 isn't valid TOML"),
            ("[a]\npassword =\u{a0}'secret'", "no-break spaces"),
            ("[root]", "Name each user once"),
            ("[bob@example.com]", "into quotes"),
            ("[a]\npassword = \"secret\\q\"", "into single quotes"),
            ("[a]\ndatabases = []", "has no database"),
            ("[a]\nrole = 'read'", "user \"a\": it needs passwords"),
            ("[a]\npassword = 'secret'", "it needs role"),
            ("[a]\npassword = ''", "can't be empty"),
            ("[a]\npassword = 12345", "a text in quotes"),
            ("[a]\nsecret = 'x'", "its only fields are"),
            ("[a]\nrole = ['read', 'write']", "includes those before it"),
            ("[a]\ndatabases = [64]", "from 0 to 63"),
            ("[a]\nflush = 'rarely'", "true or false"),
            ("[a]\nRole = 'read'\nrole = 'admin'", "a field twice"),
            ("[a]\npassword = 'secret'\nrole = 'admin'\nflush = false", "may do everything"),
            ("[a.b]\nrole = 'read'", "needs quotes"),
            ("['a b']", "no spaces"),
            ("[a]\npassword = 'first'\nrole = 'read'", "have the same password"),
            ("[a]\npassword = 'secret'\nrole = 'admin'\ndatabases = 1", "a backup has all"),
        ] {
            let error = parse(&format!("{ADMIN}{text}")).err().expect(text);
            assert!(error.contains(why) && !error.contains("secret"), "{error}");
        }
        for (text, why) in [("", "no user has role"), ("secret", "line 1"), ("secret=1", "no user")]
        {
            let error = parse(text).err().expect(text);
            assert!(error.contains(why) && !error.contains("secret"), "{error}");
        }
    }
}
