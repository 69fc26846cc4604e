//! Notices designs that are correct Raft, but that lab 2 allows only if they are declared.

use crate::Outcome;
use crate::node::Node;
use crate::simulation::StepObserver;
use labrpc::{Kind, NodeId, World};
use raft::{Freedom, Term};
use std::cell::Cell;
use std::rc::Rc;

const PRE_VOTE: &str = "a server sent requests before it began a term, as with pre-vote. This lab \
                        allows pre-vote only if `Config::pre_vote` is set. Outside grading, a Raft \
                        can declare `Freedom::PreVote`";
const NO_OP: &str = "a new leader added an entry of its own, a no-op. In this lab, the log has \
                     entries only for proposed commands. Outside grading, a Raft can declare \
                     `Freedom::NoOp`";

/// The freedoms that the Raft under test may use, and those that it has used.
pub(super) struct Design {
    allowed: &'static [Freedom],
    is_pre_vote_configured: bool,
    has_pre_vote: Cell<bool>,
    has_no_op: Cell<bool>,
    /// The latest term in which each server got a command as the leader.
    proposed_in: Vec<Cell<Term>>,
}

impl Design {
    pub fn new(allowed: &'static [Freedom], servers: usize, is_pre_vote_configured: bool) -> Self {
        Self {
            allowed,
            is_pre_vote_configured,
            has_pre_vote: Cell::new(false),
            has_no_op: Cell::new(false),
            proposed_in: vec![Cell::default(); servers],
        }
    }

    pub fn allows(&self, freedom: Freedom) -> bool {
        self.allowed.contains(&freedom)
    }

    pub fn has_used(&self, freedom: Freedom) -> bool {
        match freedom {
            Freedom::NoOp => self.has_no_op.get(),
            Freedom::PreVote => self.has_pre_vote.get(),
            _ => false,
        }
    }

    pub fn before_proposal(&self, leader: usize, term: Term) {
        self.proposed_in[leader].set(term);
    }

    /// Adds the freedoms that the Raft has used without permission to the facts of a failure.
    pub fn add_causes(&self, facts: &mut String) {
        for &(freedom, cause) in &[(Freedom::PreVote, PRE_VOTE), (Freedom::NoOp, NO_OP)] {
            if self.has_used(freedom) && !self.allows(freedom) {
                *facts += ". Likely cause: ";
                *facts += cause;
            }
        }
    }
}

impl StepObserver for Rc<Design> {
    fn after(&mut self, world: &World<Node>, id: NodeId) -> Outcome {
        let Some(replica) = world.node(id).and_then(Node::replica) else { return Ok(()) };
        let status = replica.status();
        let has_own_entry = status.is_leader && status.last.term == status.term;
        if status.term == Term::default() {
            let sends_request = world.sent().iter().any(|(_, sent)| sent.kind() == Kind::Request);
            if sends_request && !self.is_pre_vote_configured {
                self.has_pre_vote.set(true);
            }
        } else if has_own_entry && self.proposed_in[id.index()].get() != status.term {
            self.has_no_op.set(true);
        }
        Ok(())
    }
}
