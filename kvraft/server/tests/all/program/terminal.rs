//! Signals from a terminal or a service manager, and output without a reader.

use super::*;

fn send(signal: &str, process: &Child) {
    let status = Command::new("kill").args([signal, &process.id().to_string()]).status();
    assert!(status.unwrap().success());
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
    assert!(server.wait().unwrap().success());
}

#[test]
fn a_cluster_ends_with_its_terminal_except_under_nohup() {
    let machine = Machine::new();
    let port = machine.port(1);
    for (before, survives) in [("trap '' HUP", true), (":", false)] {
        let mut command = program_after(before);
        command.args(["--servers", "1", "--port", &port.to_string(), "--data", &machine.path("")]);
        let mut cluster = command.stdout(Stdio::piped()).spawn().unwrap();
        // The first line comes when the server is ready.
        BufReader::new(cluster.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        send("-HUP", &cluster);
        if survives {
            check_goes_on(port);
            send("-TERM", &cluster);
        }
        assert_eq!(cluster.wait().unwrap().success(), survives);
        while TcpStream::connect(("127.0.0.1", port)).is_ok() {
            sleep(Duration::from_millis(10));
        }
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
    let output = command.stdout(writer).stderr(Stdio::piped()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
