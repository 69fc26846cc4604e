//! Accounts, and a journal of all transfers between them.

use replicated::{At, Machine, Table};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Ledger {
    pub accounts: Table<u64, Account>,
    pub journal: Table<u64, Transfer>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Account {
    pub owner: String,
    pub balance: i64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Transfer {
    pub from: u64,
    pub to: u64,
    pub amount: u32,
    pub memo: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Op {
    Open { account: u64, owner: String },
    Transfer(Transfer),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Refusal {
    AccountExists,
    NoAccount,
    TooLittleMoney,
}

/// The only account whose balance may be negative.
pub const BANK: u64 = 0;

impl Machine for Ledger {
    type Op = Op;
    type Reply = Result<(), Refusal>;

    fn apply(&mut self, op: &Op, at: At) -> Self::Reply {
        match op {
            Op::Open { account, owner } => {
                if self.accounts.contains_key(account) {
                    return Err(Refusal::AccountExists);
                }
                self.accounts.insert(*account, Account { owner: owner.clone(), balance: 0 });
            }
            Op::Transfer(transfer) => {
                self.move_money(transfer)?;
                self.journal.insert(at.index, transfer.clone());
            }
        }
        Ok(())
    }
}

impl Ledger {
    fn move_money(&mut self, &Transfer { from, to, amount, .. }: &Transfer) -> Result<(), Refusal> {
        let (Some(payer), Some(_)) = (self.accounts.get(&from), self.accounts.get(&to)) else {
            return Err(Refusal::NoAccount);
        };
        let amount = i64::from(amount);
        if from != BANK && payer.balance < amount {
            return Err(Refusal::TooLittleMoney);
        }
        self.accounts.entry(from).or_default().balance -= amount;
        self.accounts.entry(to).or_default().balance += amount;
        Ok(())
    }
}
