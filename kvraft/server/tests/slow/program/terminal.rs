//! Signals from a terminal or a service manager, and output without a reader.

use super::*;
use std::env;
use std::os::unix::process::CommandExt;
use std::sync::Arc;

fn send(signal: &str, process: &Child) {
    let output = deadline::output(Command::new("kill").args([signal, &process.id().to_string()]));
    assert!(output.status.success(), "{output:?}");
}

/// Checks for a while that a server goes on.
fn check_goes_on(port: u16) {
    let mut client = connect(port);
    for _ in 0..30 {
        converse(&mut client, "PING\r\n", "+PONG\r\n");
        sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_hangup_does_not_stop_a_server() {
    let (_machine, port, mut server) = start_new(&[]);
    connect(port);
    send("-HUP", &server);
    check_goes_on(port);
    send("-TERM", &server);
    assert!(deadline::wait(&mut server).success());
}

#[test]
fn a_cluster_ends_with_its_terminal_except_under_nohup() {
    become_the_program_if_asked();
    let machine = Machine::new();
    let port = machine.port(1);
    let arguments = ["--servers", "1", "--port", &port.to_string(), "--data", &machine.path("")];
    let mut under_nohup = program_after("trap '' HUP");
    under_nohup.args(arguments);
    for (mut command, survives) in [(under_nohup, true), (program_in_terminal(&arguments), false)] {
        let mut cluster = KillOnDrop(command.stdout(Stdio::piped()).spawn().unwrap());
        // The address is printed when the server is ready.
        assert!(deadline::lines(&mut cluster.0).any(|line| line.contains(&machine.address(1))));
        send("-HUP", &cluster.0);
        if survives {
            check_goes_on(port);
            send("-TERM", &cluster.0);
        }
        assert_eq!(deadline::wait(&mut cluster.0).success(), survives);
        deadline::until(|| TcpStream::connect(("127.0.0.1", port)).is_err());
    }
}

/// The variable with the arguments of the program, one in each line.
const ARGUMENTS: &str = "KVRAFT_TEST_ARGUMENTS";

/// Returns a command that starts the program with the default action for SIGHUP.
///
/// Under `nohup cargo test`, all children inherit that the signal is ignored, and a shell can't
/// undo that. But `exec` resets a signal that has a handler. So the command runs the test above in
/// a new process, which installs a handler and then becomes the program.
fn program_in_terminal(arguments: &[&str]) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--quiet", "a_cluster_ends_with_its_terminal_except_under_nohup"]);
    command.env(ARGUMENTS, arguments.join("\n"));
    command
}

fn become_the_program_if_asked() {
    if let Ok(arguments) = env::var(ARGUMENTS) {
        signal_hook::flag::register(signal_hook::consts::SIGHUP, Arc::default()).unwrap();
        let error = program().args(arguments.lines()).exec();
        panic!("can't run the program: {error}");
    }
}

/// As in `kvraft status | true`.
#[test]
fn output_that_nobody_reads_is_no_error() {
    let folder = TempDir::new().unwrap();
    let out = folder.path().join("certificates");
    let mut command = program();
    command.args(["certificates", "--servers", "1", "--out"]).arg(out);
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let process = command.stdout(writer).stderr(Stdio::piped()).spawn().unwrap();
    let output = deadline::wait_with_output(process);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
