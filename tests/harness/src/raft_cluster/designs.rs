//! Knows what the Raft under test may do, and notices which freedoms it uses.

use crate::Outcome;
use crate::node::Node;
use crate::simulation::StepObserver;
use labrpc::{Kind, NodeId, World};
use raft::{Freedom, Term};
use std::cell::Cell;
use std::rc::Rc;

const PRE_VOTE: &str = "a server sent requests before it began a term, as with pre-vote. This lab \
                        allows pre-vote only if `Config::pre_vote` is set";
const NO_OP: &str = "a new leader added an entry of its own, a no-op. In this lab, the log has \
                     entries only for proposed commands";
const ANY_RAFT: &str = "To test a Raft that wasn't written for this lab, use \
                        `Catalogue::of_any_raft`";

/// The freedoms that the Raft under test may use, and those that it has used.
pub(super) struct Design {
    /// What a Raft from outside the lab declares. `None` for a solution of lab 2.
    declared: Option<&'static [Freedom]>,
    /// See [`RaftLab::is_opaque`](super::RaftLab::is_opaque).
    pub is_opaque: bool,
    is_pre_vote_configured: bool,
    has_pre_vote: Cell<bool>,
    has_no_op: Cell<bool>,
    /// The term in which new servers start.
    first_term: Cell<Option<Term>>,
    /// The latest term in which each server got a command as the leader.
    proposed_in: Vec<Cell<Term>>,
}

impl Design {
    pub(crate) fn new(
        declared: Option<&'static [Freedom]>,
        servers: usize,
        is_pre_vote_configured: bool,
    ) -> Self {
        Self {
            declared,
            is_opaque: false,
            is_pre_vote_configured,
            has_pre_vote: Cell::new(false),
            has_no_op: Cell::new(false),
            first_term: Cell::new(None),
            proposed_in: vec![Cell::default(); servers],
        }
    }

    pub(crate) fn is_of_lab(&self) -> bool {
        self.declared.is_none()
    }

    pub(crate) fn allows(&self, freedom: Freedom) -> bool {
        self.declared.is_some_and(|declared| declared.contains(&freedom))
    }

    pub(crate) fn has_used(&self, freedom: Freedom) -> bool {
        match freedom {
            Freedom::NoOp => self.has_no_op.get(),
            Freedom::PreVote => self.has_pre_vote.get(),
            _ => false,
        }
    }

    pub(crate) fn before_proposal(&self, leader: usize, term: Term) {
        self.proposed_in[leader].set(term);
    }

    /// Adds the freedoms that the Raft has used without permission to the facts of a failure.
    pub(crate) fn add_causes(&self, facts: &mut String) {
        for &(freedom, cause) in &[(Freedom::PreVote, PRE_VOTE), (Freedom::NoOp, NO_OP)] {
            if self.has_used(freedom) && self.is_of_lab() && !self.is_opaque {
                *facts = format!("{facts}. Likely cause: {cause}. {ANY_RAFT}");
            }
        }
    }
}

impl StepObserver for Rc<Design> {
    fn after(&mut self, world: &World<Node>, id: NodeId) -> Outcome {
        let Some(replica) = world.node(id).and_then(Node::replica) else { return Ok(()) };
        let status = replica.status();
        let first_term = self.first_term.get().unwrap_or(status.term);
        self.first_term.set(Some(first_term));
        let has_own_entry = status.is_leader && status.last.term == status.term;
        if status.term == first_term && !status.is_leader {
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
