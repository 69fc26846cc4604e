//! Uses each item of `shardkv::groups`. Written for 0.3.0.

use labrpc::NodeId;
use shardkv::groups::admin::{Admin, NoReply, Overview, Transport};
use shardkv::groups::{Answer, Ask, Member, Reply, Request, Survey, is_fulfilled, membership};

pub fn a_new_member_has_nothing_to_send() {
    let mut member = Member::new(vec![(NodeId::new(0), "127.0.0.1:7001".to_string())], 1);
    assert_eq!((member.forwarded(), member.next_wakeup()), (0, None));
    let reply: Option<(usize, Reply)> = member.next_reply();
    assert!(reply.is_none());
}
