//! Per-user usage of a bounded shard resource, so that no user keeps the others from storing anything.
//!
//! Until half of the resource is used, nobody is limited. From then on a user may have as much as is left to others. This rule decides
//! what replicas store, so it changes only with the cluster version.

use std::sync::Arc;

use mqtt_model::flow::{Amount, FairShare};

/// Why something is not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Full {
    /// There is no room.
    Everything,
    /// The user would have more than is left to others.
    Share,
}

/// The usage of each user. Clients without a user name count as one.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Shares(FairShare<Arc<str>>);

impl Shares {
    pub(crate) fn all(&self) -> Amount {
        self.0.total()
    }

    pub(crate) fn of<U: AsRef<str> + ?Sized>(&self, user: Option<&U>) -> Amount {
        self.0.of(user.map_or("", U::as_ref))
    }

    pub(crate) fn add<U: AsRef<str> + ?Sized>(&mut self, user: Option<&U>, amount: Amount) {
        self.0.add_borrowed(user.map_or("", U::as_ref), amount);
    }

    pub(crate) fn subtract<U: AsRef<str> + ?Sized>(&mut self, user: Option<&U>, amount: Amount) {
        self.0.subtract(user.map_or("", U::as_ref), amount);
    }

    /// Whether a user may have `new` in place of `old`, which may be another user's, of `most` in all.
    pub(crate) fn admit<U: AsRef<str> + PartialEq + ?Sized>(
        &self,
        user: Option<&U>,
        new: Amount,
        old: Option<(Option<&U>, Amount)>,
        most: Amount,
    ) -> Result<(), Full> {
        let before = self.of(user);
        let (mut all, mut own) = (self.all(), before);
        if let Some((owner, old)) = old {
            all -= old;
            if owner == user {
                own -= old;
            }
        }
        all += new;
        own += new;
        // After a limit was lowered there may be more than `most`. Then only growth is refused.
        let judge = |part: fn(Amount) -> usize| match part(most).checked_sub(part(all)) {
            None if part(all) > part(self.all()) => Err(Full::Everything),
            Some(left) if part(all) > part(most) / 2 && part(own) > left.max(part(before)) => Err(Full::Share),
            _ => Ok(()),
        };
        judge(|amount| amount.items)?;
        judge(|amount| amount.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOST: Amount = Amount { items: 100, bytes: 1000 };

    fn fill(shares: &mut Shares, user: &str, bytes: usize) -> (usize, Full) {
        let (user, amount) = (Some(Arc::<str>::from(user)), Amount { items: 1, bytes });
        let mut taken = 0;
        loop {
            match shares.admit(user.as_ref(), amount, None, MOST) {
                Ok(()) => shares.add(user.as_ref(), amount),
                Err(why) => return (taken, why),
            }
            taken += 1;
        }
    }

    #[test]
    fn k13_a_greedy_user_leaves_something_to_the_next() {
        let mut shares = Shares::default();
        let taken = ["ann", "bob", "cem", "dan"].map(|user| fill(&mut shares, user, 1));
        assert_eq!(taken, [50, 25, 12, 6].map(|items| (items, Full::Share)));
        let mut shares = Shares::default();
        let taken = ["ann", "bob", "cem"].map(|user| fill(&mut shares, user, 20));
        assert_eq!(taken, [25, 12, 6].map(|items| (items, Full::Share)));
    }

    #[test]
    fn what_is_replaced_makes_room_for_what_replaces_it() {
        let mut shares = Shares::default();
        let ann = Some(Arc::from("ann"));
        let all = Amount { items: 1, bytes: 500 };
        shares.add(ann.as_ref(), all);
        let smaller = Amount { items: 1, bytes: 400 };
        assert_eq!(shares.admit(ann.as_ref(), all, None, MOST), Err(Full::Share));
        assert_eq!(shares.admit(ann.as_ref(), all, Some((ann.as_ref(), all)), MOST), Ok(()));
        assert_eq!(shares.admit::<str>(None, Amount { items: 1, bytes: 600 }, None, MOST), Err(Full::Everything));
        assert_eq!(shares.admit(None, smaller, Some((ann.as_ref(), all)), MOST), Ok(()));
        shares.subtract(ann.as_ref(), all);
        assert!(shares.0.by_key().is_empty() && shares.all() == Amount::default());
    }
}
