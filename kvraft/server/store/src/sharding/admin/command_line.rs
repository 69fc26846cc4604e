//! The changes of a plan, with errors in the words of the program `kvraft`.

use super::{Admin, Error, Transport};
use crate::group::{GroupId, Plan};
use kvraft_engine::slots::Slot;
use std::ops::Range;

/// These functions fail with a text that tells a user of the program `kvraft` what to run next.
impl<T: Transport> Admin<T> {
    /// Does what [`try_join`](Self::try_join) does.
    pub async fn join(
        &mut self,
        store: &[String],
        new: &[String],
    ) -> Result<(Plan, GroupId), String> {
        self.try_join(store, new).await.map_err(Error::for_command_line)
    }

    /// Does what [`try_leave`](Self::try_leave) does.
    pub async fn leave(&mut self, servers: &[String], numbers: &[u32]) -> Result<Plan, String> {
        self.try_leave(servers, numbers).await.map_err(Error::for_command_line)
    }

    /// Does what [`try_give_up`](Self::try_give_up) does.
    pub async fn give_up(&mut self, servers: &[String], numbers: &[u32]) -> Result<Plan, String> {
        self.try_give_up(servers, numbers).await.map_err(Error::for_command_line)
    }

    /// Does what [`try_move_slots`](Self::try_move_slots) does.
    pub async fn move_slots(
        &mut self,
        servers: &[String],
        slots: &[Range<Slot>],
        number: u32,
    ) -> Result<Plan, String> {
        self.try_move_slots(servers, slots, number).await.map_err(Error::for_command_line)
    }

    /// Does what [`try_balance`](Self::try_balance) does.
    pub async fn balance(&mut self, servers: &[String]) -> Result<Plan, String> {
        self.try_balance(servers).await.map_err(Error::for_command_line)
    }
}
