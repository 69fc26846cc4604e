//! Subscribers of a server that has missed messages, or has dropped them.

use crate::case;
use serde_json::json;

/// The third server loses the requests that it sends in this time, and repeats them after 500 ms.
const LOSS: [&str; 2] = ["300ms cut n2 -> n0", "320ms mend n2 -> n0"];

#[test]
fn a_subscriber_gets_no_message_from_before_a_gap() {
    // The subscription waits behind the lost request of the waiter, and so does the message `old`.
    // The snapshot then covers later messages, which the subscriber would miss without noticing.
    case(&[LOSS[0], LOSS[1], "600ms isolate n2", "5000ms rejoin n2"])
        .with("limits", json!({"log_limit": 2_048}))
        .at(0, 2, "SADD s 1")
        .between(305, 400, 2, "BLPOP q 0")
        .at(340, 2, "SUBSCRIBE c")
        .at(400, 0, "PUBLISH c old")
        .at(4_300, 0, &"PUBLISH c a^300|".repeat(40))
        .at(8_000, 0, "PUBLISH c new")
        .passes(&["message c new", "!message c old"]);
}

#[test]
fn too_many_undelivered_messages_end_only_the_present_subscriptions() {
    // No message is delivered while the second subscription waits for its lost request.
    case(&LOSS)
        .at(0, 2, "SUBSCRIBE early")
        .at(305, 2, "SUBSCRIBE late")
        .at(330, 0, &"PUBLISH other a^4000000|".repeat(20))
        .at(2_000, 0, "PUBLISH early one|PUBLISH late two")
        .shows(&["n2, which closes it", "!message early one", "message late two"]);
}

#[test]
fn a_client_that_cannot_subscribe_for_ten_seconds_is_disconnected() {
    case(&["300ms isolate n2", "13000ms rejoin n2"])
        .at(0, 2, "SADD s 1")
        .at(400, 2, "SUBSCRIBE c")
        .passes(&["n2, which closes it"]);
}
