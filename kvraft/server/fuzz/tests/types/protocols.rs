//! A write with `ONCE` that is repeated in another protocol.

use crate::{CaseBuilder, case};
use serde_json::json;

const FILL: &str = "ZADD z 1 a 2.5 b;XADD x 1 f v;XADD y 1 f w;XGROUP CREATE x g 0;\
    XGROUP CREATE y g 0;SESSION";

fn sends(commands: &str) -> CaseBuilder {
    case(&[]).with("servers", 1.into()).with("fault_phase_ms", 100.into()).at(0, 0, commands)
}

/// Returns the reply in RESP2 to a write whose first copy has had this protocol.
fn repeated(write: &str, protocol: u8) -> String {
    let once = format!("ONCE $session 1 {write}");
    let commands = format!("{FILL}|HELLO {protocol}|{once}|HELLO 2|{once}");
    let log = sends(&commands).log();
    let line = log.lines().rfind(|line| line.contains("ONCE")).unwrap();
    line.split_once(" -> ").unwrap().1.rsplit_once(" at ").expect(&log).0.into()
}

#[test]
fn a_client_of_resp2_cannot_tell_the_protocol_of_the_first_copy() {
    for write in [
        "ZPOPMIN z",
        "ZPOPMAX z 2",
        "ZMPOP 1 z MIN COUNT 2",
        "BZPOPMIN z 1",
        "XREADGROUP GROUP g c STREAMS x y > >",
        "XREADGROUP GROUP g c BLOCK 10 STREAMS x y > >",
        "EVAL return{{map={a='_'}},{double=1.5},false} 0",
    ] {
        let expected = repeated(write, 2);
        assert!(expected.starts_with('['), "{write} gets {expected}");
        assert_eq!(repeated(write, 3), expected, "{write}");
    }
}

/// The log shows only the shape of a reply. The oracle also sees its types.
#[test]
fn a_repeated_reply_has_only_types_of_its_protocol() {
    let fill = "ZADD z 1 1;XGROUP CREATE x g 0 MKSTREAM;SESSION";
    for write in ["BZPOPMIN z 1", "LPOP q", "BLPOP q 0.01", "XREADGROUP GROUP g c STREAMS x >"] {
        let once = format!("ONCE $session 1 {write}");
        for (first, second) in [(3, 2), (2, 3)] {
            sends(&format!("{fill}|HELLO {first}|{once}|HELLO {second}|{once}")).passes(&[]);
        }
    }
}

#[test]
fn the_oracle_finds_a_wrong_type() {
    for (command, reply) in [("GET a", ",1"), ("GET b", "*-1"), ("BLPOP q 0.01", "$-1")] {
        let case = sends(&format!("SET a 1|{command}"));
        let failure = case.with("planted", json!({"reply": [command, reply]})).shows(&[]);
        assert!(failure.is_some_and(|it| it.contains("its protocol")), "{command} gets {reply}");
    }
}
