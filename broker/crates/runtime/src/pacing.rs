//! The account by which publishers continue at the pace of a slow reader.
//!
//! Deliberately absent: which publishers wait, and how much the reader owes for a message. A worker and a shard's leader decide that.

use std::collections::VecDeque;

use mqtt_model::flow::Amount;

/// What a reader has taken, what it owes for the messages that were published for it, and the acknowledgements `T` that wait for that.
#[derive(Debug)]
pub struct PacingAccount<T> {
    taken: Amount,
    /// The value that `taken` must reach for everything that was charged.
    owed: Amount,
    /// In order, each with the value of `taken` at which it is due.
    delayed: VecDeque<(Amount, T)>,
}

impl<T> Default for PacingAccount<T> {
    fn default() -> Self {
        PacingAccount { taken: Amount::default(), owed: Amount::default(), delayed: VecDeque::new() }
    }
}

impl<T> PacingAccount<T> {
    /// All that the reader has taken.
    pub fn taken(&self) -> Amount {
        self.taken
    }

    /// What the reader has still to take.
    pub fn debt(&self) -> Amount {
        let mut debt = self.owed;
        debt -= self.taken;
        debt
    }

    /// Whether the reader has taken more messages than it owes.
    pub fn has_credit(&self) -> bool {
        self.taken.items > self.owed.items
    }

    /// The acknowledgements that wait, oldest first.
    pub fn delayed(&self) -> impl ExactSizeIterator<Item = &T> {
        self.delayed.iter().map(|(_, delayed)| delayed)
    }

    /// Whether any acknowledgement waits.
    pub fn is_delaying(&self) -> bool {
        !self.delayed.is_empty()
    }

    /// Adds to what the reader has to take.
    pub fn owe(&mut self, amount: Amount) {
        self.owed += amount;
    }

    /// Forgives the debt beyond `most`.
    pub fn limit_debt(&mut self, most: Amount) {
        self.owed.items = self.owed.items.min(self.taken.items + most.items);
        self.owed.bytes = self.owed.bytes.min(self.taken.bytes + most.bytes);
    }

    /// Forgets debt and credit.
    pub fn settle(&mut self) {
        self.owed = self.taken;
    }

    /// Has an acknowledgement wait until the reader has taken all that it owes now.
    pub fn delay(&mut self, acknowledgement: T) {
        self.delayed.push_back((self.owed, acknowledgement));
    }

    /// Counts what the reader has taken. [`PacingAccount::next_due`] returns what that releases.
    pub fn take(&mut self, amount: Amount) {
        self.taken += amount;
    }

    /// Removes and returns the oldest acknowledgement, if it is due.
    pub fn next_due(&mut self) -> Option<T> {
        let taken = self.taken;
        let due = self.delayed.pop_front_if(|(due, _)| taken.items >= due.items && taken.bytes >= due.bytes);
        due.map(|(_, acknowledgement)| acknowledgement)
    }

    /// Drops the acknowledgements that `waits` rejects, whether they are due or not.
    pub fn retain(&mut self, mut waits: impl FnMut(&T) -> bool) {
        self.delayed.retain(|(_, acknowledgement)| waits(acknowledgement));
    }

    /// Settles the account, and returns all acknowledgements.
    pub fn release_all(&mut self) -> impl Iterator<Item = T> + use<T> {
        self.settle();
        std::mem::take(&mut self.delayed).into_iter().map(|(_, acknowledgement)| acknowledgement)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acknowledgement_is_due_when_both_its_items_and_its_bytes_are_taken() {
        let mut account = PacingAccount::default();
        for name in ["first", "second"] {
            account.owe(Amount::item(100));
            account.delay(name);
        }
        account.take(Amount::item(10));
        assert_eq!((account.next_due(), account.debt()), (None, Amount::item(190)));
        account.take(Amount::item(90));
        assert_eq!([account.next_due(), account.next_due()], [Some("first"), None]);
        assert_eq!(Vec::from_iter(account.release_all()), ["second"]);
        assert_eq!(account.debt(), Amount::default());
    }
}
