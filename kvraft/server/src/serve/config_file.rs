//! Options that aren't on the command line, but in a file or in environment variables.

use crate::access::Access;
use crate::serve::{Serve, Start, paths, variables};
use crate::spelling::{boolean, decode, invisible_mistake};
use clap::{Arg, Args, Command, CommandFactory};
use std::ffi::OsString;
use std::{env, fs};
use toml::{Table, Value};

/// Replaces `--config FILE` by the options in this TOML file, and adds those in environment
/// variables such as `KVRAFT_MAX_DATA`. The command line wins over the variables, and these win
/// over the file. Pass the result to [`Serve::parse_from`](clap::Parser::parse_from).
///
/// # Errors
/// If the file can't be read, or contains anything but options.
pub fn with_config_file(
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<Vec<OsString>, String> {
    complete(&Serve::command(), arguments.into_iter().collect(), |name| env::var_os(name))
}

impl Start {
    /// Does what [`with_config_file`] does, for the options of this command.
    pub(crate) fn with_config_file(arguments: Vec<OsString>) -> Result<Vec<OsString>, String> {
        complete(&Self::command(), arguments, |name| env::var_os(name))
    }
}

impl Access {
    /// Adds these arguments to a command line that lacks them, if they are in `KVRAFT_CERTIFICATES`
    /// and `KVRAFT_PASSWORD_FILE`.
    pub fn with_variables(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
        let mut arguments = arguments.into_iter().collect();
        let command = Self::augment_args(Command::new(""));
        add(&mut arguments, &in_variables(&command, |it| env::var_os(it)));
        arguments
    }
}

/// Does the work of [`with_config_file`]. `variable` returns the value of an environment variable.
fn complete(
    command: &Command,
    mut arguments: Vec<OsString>,
    variable: impl Fn(&str) -> Option<OsString>,
) -> Result<Vec<OsString>, String> {
    let mut options = match take_config(&mut arguments).or_else(|| find("config", &variable)) {
        Some(file) => read(&file, command)?,
        None => Table::new(),
    };
    options.extend(in_variables(command, variable));
    add(&mut arguments, &options);
    Ok(arguments.into_iter().filter_map(|it| normalize(it, command)).collect())
}

/// Rewrites `--name=value` as the parser takes it. Returns `None` for a switch that is off.
fn normalize(argument: OsString, command: &Command) -> Option<OsString> {
    let pair = argument.to_str().and_then(|it| it.strip_prefix("--")?.split_once('='));
    let Some((name, value)) = pair else { return Some(argument) };
    let Some(option) = command.get_arguments().find(|it| it.get_long() == Some(name)) else {
        return Some(argument);
    };
    if is_switch(option)
        && let Some(is_on) = boolean(value)
    {
        return is_on.then(|| format!("--{name}").into());
    }
    // Templates write lists as in TOML or JSON. An IPv6 address doesn't end with its bracket.
    let items = value.trim().strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    if option.get_value_delimiter().is_some()
        && let Some(items) = items
    {
        return Some(format!("--{name}={}", items.replace(['"', '\''], "")).into());
    }
    Some(argument)
}

/// Returns whether an option can do without a value.
fn is_switch(option: &Arg) -> bool {
    !option.get_action().takes_values()
        || option.get_num_args().is_some_and(|it| it.min_values() == 0)
}

/// Removes `--config FILE` from the arguments, and returns the file.
fn take_config(arguments: &mut Vec<OsString>) -> Option<String> {
    let at = arguments.iter().position(|it| is_option(it, "config"))?;
    let file = match text(&arguments[at]).split_once('=') {
        Some((_, file)) => file.to_string(),
        None if at + 1 < arguments.len() => text(&arguments.remove(at + 1)),
        None => return None, // The parser reports that FILE is missing.
    };
    arguments.remove(at);
    Some(file)
}

/// Reads the options of `command` from a file.
fn read(file: &str, command: &Command) -> Result<Table, String> {
    let bytes = fs::read(paths::expand(file.into())?);
    let bytes = bytes.map_err(|error| format!("can't read {file}: {error}"))?;
    let text = decode(&bytes).ok_or_else(|| format!("{file} isn't a text in UTF-8"))?;
    let known: Vec<_> = names(command).collect();
    let mut options = Table::new();
    let advice = invisible_mistake(&text).unwrap_or("Write each option as in: max-data = \"4GB\"");
    let invalid = |error| format!("{file}: {error}{advice}");
    for (name, value) in text.parse::<Table>().map_err(invalid)? {
        let name = name.trim_start_matches('-').replace('_', "-").to_lowercase();
        if !known.contains(&name.as_str()) {
            let known = known.join(", ");
            return Err(format!("{file}: there is no option '{name}'. The options are {known}"));
        }
        if !matches!(&value, Value::Boolean(_)) && argument(&value).is_none() {
            return Err(format!(
                "{file}: '{name}' needs a text, a whole number, a list, true or false"
            ));
        }
        if options.insert(name.clone(), value).is_some() {
            return Err(format!("{file}: '{name}' is there twice"));
        }
    }
    Ok(options)
}

/// Returns the options of `command` that are in environment variables.
fn in_variables(command: &Command, variable: impl Fn(&str) -> Option<OsString>) -> Table {
    let value = |name: &str| {
        let value = match find(name, &variable)?.as_str() {
            "true" => Value::Boolean(true),
            "false" => Value::Boolean(false),
            value => Value::String(value.into()),
        };
        Some((name.to_string(), value))
    };
    names(command).filter_map(value).collect()
}

/// Returns the value of the environment variable for an option, if it has one.
pub(crate) fn find(option: &str, variable: impl Fn(&str) -> Option<OsString>) -> Option<String> {
    let value = variable(&variables::name_for(option))?;
    // Docker keeps the quotation marks that an `--env-file` has around a value.
    let value = text(&value).trim().trim_matches(['"', '\'']).to_string();
    Some(value).filter(|value| !value.is_empty())
}

/// Adds options, except for those that the arguments have already.
fn add(arguments: &mut Vec<OsString>, options: &Table) {
    let is_new = |name: &str| !arguments.iter().any(|it| is_option(it, name));
    let options = options.iter().filter(|(name, _)| is_new(name));
    let options = options.filter_map(|(name, value)| Some(format!("--{name}{}", argument(value)?)));
    let new: Vec<_> = options.map(OsString::from).collect();
    arguments.extend(new);
}

fn names(command: &Command) -> impl Iterator<Item = &str> {
    let options = command.get_arguments().filter(|it| !it.is_hide_set());
    options.filter_map(|it| it.get_long()).filter(|it| *it != "config")
}

fn text(argument: &OsString) -> String {
    argument.to_string_lossy().into_owned()
}

fn is_option(argument: &OsString, name: &str) -> bool {
    let argument = text(argument);
    let rest = argument.strip_prefix("--").and_then(|it| it.strip_prefix(name));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('='))
}

/// Returns a TOML value as it follows `--name` on the command line. Returns `None` if it stands for
/// nothing there, as `false` does.
fn argument(value: &Value) -> Option<String> {
    let text = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Integer(number) => Some(number.to_string()),
        // Helm writes large numbers as in 4e+09.
        Value::Float(number) if number.fract() == 0.0 => Some(number.to_string()),
        _ => None,
    };
    match value {
        Value::Boolean(true) => Some(String::new()),
        Value::Array(values) => {
            let values: Option<Vec<_>> = values.iter().map(text).collect();
            Some(format!("={}", values?.join(",")))
        }
        value => Some(format!("={}", text(value)?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    fn parse(text: &[u8], more: &str) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("server.toml");
        fs::write(&file, text).unwrap();
        let arguments = format!("kvraft --config {} {more}", file.display());
        let arguments = with_config_file(arguments.split_whitespace().map(Into::into))?;
        let found = Serve::try_parse_from(arguments).map_err(|error| error.to_string())?;
        Ok(format!("{found:?}"))
    }

    #[test]
    fn the_documented_file_has_the_same_options_as_the_command_line() {
        const GUIDE: &str = include_str!("../../../../docs/operate/SERVER.md");
        let example =
            GUIDE.split("```toml\n").nth(1).and_then(|it| it.split("```").next()).unwrap();
        let check = |text: &[u8], more, expected: &str| {
            let expected = Serve::parse_from(expected.split(' '));
            assert_eq!(parse(text, more).unwrap(), format!("{expected:?}"));
        };
        let peers = "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003";
        let rest = format!("--peers {peers} --max-data 1000000000 --record");
        let first = format!("kvraft --id 1 --data data-1 {rest}");
        check(example.as_bytes(), "", &first);
        let second = "--id=2 --data data-2";
        check(example.as_bytes(), second, &format!("kvraft --id 2 --data data-2 {rest}"));

        // As some programs save it.
        let on_windows = format!("\u{feff}{}", example.replace('\n', "\r\n"));
        check(on_windows.as_bytes(), "", &first);
        let utf_16: Vec<u8> = on_windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        check(&utf_16, "", &first);
        let other = example.replace("max-data", "max_data").replace("id = 1", "id = '1'");
        check(other.as_bytes(), "", &first);
        let without = example.replace("record = true", "record = false");
        check(without.as_bytes(), "--record", &first);
        check(without.as_bytes(), "", first.strip_suffix(" --record").unwrap());
    }

    #[test]
    fn switches_lists_and_numbers_can_be_written_in_several_ways() {
        for (text, usual) in [
            ("plain-clients = 'Yes'\nrecord = 1", "--plain-clients --record"),
            ("plain-clients = 0\nrecord = 'OFF'", "--plain-clients=false"),
            ("MAX_DATA = 4e+09\n--max-input = ' 2 GB '", "--max-data 4GB --max-input 2GB"),
            (r#"peers = '["[::1]:1","b:2"]'"#, "--peers [::1]:1,b:2"),
        ] {
            assert_eq!(parse(text.as_bytes(), "").unwrap(), parse(b"", usual).unwrap());
        }
        assert_eq!(parse(b"record = true", "--record=no"), parse(b"", ""));
        assert!(parse(b"plain-clients = 'perhaps'", "").is_err());
    }

    #[test]
    fn a_file_with_something_else_is_refused() {
        for (text, why) in [
            ("maxdata = 1", "there is no option 'maxdata'. The options are id, peers, data, "),
            ("config = 'x'", "there is no option 'config'"),
            ("data = 1.5", "'data' needs a text"),
            ("max-data = 1\nmax_data = 2", "'max-data' is there twice"),
            ("max-data = 4GB", "as in: max-data = \"4GB\""),
            ("id = 1\rrecord = true", "CR alone"),
            ("id", "server.toml: TOML parse error"),
            ("\0i\0d", "server.toml: TOML parse error"),
        ] {
            let error = parse(text.as_bytes(), "").unwrap_err();
            assert!(error.contains(why), "{error}");
        }
        assert!(parse(b"data = '\xff'", "").unwrap_err().contains("isn't a text in UTF-8"));
        let missing = ["kvraft", "--config=missing"].map(Into::into);
        assert!(with_config_file(missing).unwrap_err().starts_with("can't read missing"));
    }

    #[test]
    fn options_can_be_in_environment_variables() {
        let variables = [
            ("KVRAFT_ID", "2\n"),
            ("KVRAFT_PEERS", "\"a:1, b:1\""),
            ("KVRAFT_RECORD", "true"),
            ("KVRAFT_METRICS", ""),
            ("KVRAFT_PORT", "tcp://10.0.0.1:7001"), // Kubernetes sets this for a service 'kvraft'.
        ];
        let find = |name: &str| {
            variables.iter().find(|(it, _)| *it == name).map(|(_, value)| OsString::from(value))
        };
        let mut arguments = vec!["kvraft".into(), "--id=1".into()];
        add(&mut arguments, &in_variables(&Serve::command(), find));
        assert_eq!(arguments, ["kvraft", "--id=1", "--peers=a:1, b:1", "--record"]);
    }

    #[test]
    fn the_file_itself_can_be_in_a_variable() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "id = 1\nmax-clients = 9").unwrap();
        let variable = |name: &str| match name {
            "KVRAFT_CONFIG" => Some(file.path().into()),
            "KVRAFT_MAX_CLIENTS" => Some("7".into()),
            _ => None,
        };
        let arguments = complete(&Serve::command(), vec!["kvraft".into()], variable).unwrap();
        assert_eq!(arguments, ["kvraft", "--id=1", "--max-clients=7"]);
        let missing = vec!["kvraft".into(), "--config=missing".into()];
        assert!(complete(&Serve::command(), missing, variable).is_err(), "the command line wins");
    }
}
