//! Measures `Clerk` and `Client` with real servers: their results during faults, and their rates.

mod appenders;
mod cluster;
mod faults;
mod history;
mod machine;
mod rates;

use faults::Mode;
use std::env;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::time::Duration;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const USAGE: &str = "usage, as root: clients KVRAFT store|groups|machine|rates [SECONDS]";

/// This variable is set inside the program's own namespaces.
const ISOLATED: &str = "CLIENTS_ISOLATED";

fn main() -> ExitCode {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let result = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["serve", "--data", data, "--id", id, "--peers", peers] => machine::serve(data, id, peers),
        [kvraft, "rates"] => measure(kvraft, "rates", "60"),
        [kvraft, mode] => measure(kvraft, mode, "600"),
        [kvraft, mode, seconds] => measure(kvraft, mode, seconds),
        _ => Err(USAGE.into()),
    };
    if let Err(error) = result {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn measure(kvraft: &str, mode: &str, seconds: &str) -> Result {
    let Ok(seconds @ 1..) = seconds.parse::<u32>() else {
        return Err(format!("{seconds} isn't a positive number of seconds\n{USAGE}").into());
    };
    let time = Duration::from_secs(seconds.into());
    isolate(time + Duration::from_secs(300))?;
    match mode {
        "store" => faults::measure(kvraft, Mode::Store, time),
        "groups" => faults::measure(kvraft, Mode::Groups, time),
        "machine" => faults::measure(kvraft, Mode::Machine, time),
        "rates" => rates::measure(kvraft, time),
        _ => Err(format!("there is no mode {mode}\n{USAGE}").into()),
    }
}

/// Restarts this program with its own network and process ids. So its routing rules affect no other
/// program, and even frozen servers end with it.
fn isolate(limit: Duration) -> Result {
    if env::var_os(ISOLATED).is_none() {
        let error = Command::new("unshare")
            .args(["--net", "--pid", "--mount-proc", "--kill-child"])
            .args(["timeout", "--foreground", "--verbose", &limit.as_secs().to_string()])
            .arg(env::current_exe()?)
            .args(env::args().skip(1))
            .env(ISOLATED, "1")
            .exec();
        return Err(format!("can't run unshare: {error}. Install util-linux").into());
    }
    run("ip", "link set lo up")?;
    Ok(())
}

/// Runs a program with arguments that are separated by spaces, and returns its output.
fn run(program: &str, arguments: &str) -> Result<String> {
    let output = Command::new(program).args(arguments.split(' ')).output();
    let output = output.map_err(|error| format!("can't run {program}: {error}"))?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(format!("'{program} {arguments}' has failed: {message}").into());
    }
    Ok(String::from_utf8(output.stdout)?)
}
