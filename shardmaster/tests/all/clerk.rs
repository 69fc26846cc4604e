//! The clerk, without a network. The scenarios of lab 4 run it under faults.

use kvraft::rsm::{self, Answer, ClientId, ClientMessage, Service};
use labrpc::{ManualDriver, NodeId};
use shardmaster::{Clerk, ConfigNum, Gid, Master, Op, Problem, Reply, Shard};

type Driver = ManualDriver<ClientMessage<Op, Reply>>;

const CLIENT: ClientId = ClientId::new(1);
const SERVERS: [NodeId; 2] = [NodeId::new(0), NodeId::new(1)];

fn start() -> (Clerk, Driver) {
    (Clerk::new(CLIENT, SERVERS.to_vec()), Driver::new(NodeId::new(9)))
}

/// Lets the master answer the clerk's latest request, and returns what the clerk makes of it.
fn serve(clerk: &mut Clerk, driver: &mut Driver, master: &mut Master) -> Reply {
    assert_eq!((clerk.is_busy(), clerk.reply()), (true, None));
    let Some((server, ClientMessage::Request(request))) = driver.sent.pop() else {
        panic!("the clerk has sent no request");
    };
    let answer = Answer::Done(master.apply(&request.op).reply().clone());
    let reply = rsm::Reply { client: CLIENT, seq: request.seq, answer };
    clerk.on_reply(&mut driver.cx(), server, reply);
    assert_eq!((clerk.is_busy(), clerk.next_wakeup()), (false, None));
    clerk.reply().unwrap().clone()
}

#[test]
fn each_method_does_its_operation() {
    let (mut clerk, mut driver) = start();
    let mut master = Master::new(2);
    let [one, two] = [100, 101].map(Gid::new);

    clerk.join(&mut driver.cx(), [(one, vec![NodeId::new(3)]), (two, vec![NodeId::new(4)])]);
    assert_eq!(serve(&mut clerk, &mut driver, &mut master), Reply::Made(ConfigNum::new(1)));
    let joined = master.latest().clone();
    assert_eq!(joined.shards, [Some(one), Some(two)]);

    clerk.move_shard(&mut driver.cx(), Shard::new(0), two);
    serve(&mut clerk, &mut driver, &mut master);
    assert_eq!(master.latest().shards, [Some(two); 2]);

    for expected in [Reply::Made(ConfigNum::new(3)), Reply::Invalid(Problem::NoSuchGroup)] {
        clerk.leave(&mut driver.cx(), [two]);
        assert_eq!(serve(&mut clerk, &mut driver, &mut master), expected);
    }

    clerk.query(&mut driver.cx(), Some(joined.num));
    assert_eq!(serve(&mut clerk, &mut driver, &mut master), Reply::Config(joined));
}

#[test]
fn an_operation_outlasts_a_refusal_and_a_broken_connection() {
    let (mut clerk, mut driver) = start();
    let seq = clerk.leave(&mut driver.cx(), [Gid::new(100)]);
    let answer = Answer::Refused(Reply::Made(ConfigNum::new(1)));
    clerk.on_reply(&mut driver.cx(), SERVERS[0], rsm::Reply { client: CLIENT, seq, answer });
    assert_eq!(clerk.reply(), None);

    clerk.on_lost(&mut driver.cx(), SERVERS[0]);
    assert_eq!(driver.sent, SERVERS.map(|server| (server, driver.sent[0].1.clone())));
}
