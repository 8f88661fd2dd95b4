//! Decides which members hold a lease, and which the control leader activates, suspends, declares unreachable and removes.
//!
//! Pure: the input is what the leader knows about a member, with times since its last report. Deliberately absent: where
//! shards belong (`placement`).

use std::time::Duration;

use mqtt_model::identity::NodeIncarnation;

use crate::control::state::ControlCommand;

/// How long a member may accept publishes after it sent a renewal that was granted (K3, K6).
pub(crate) const LEASE: Duration = Duration::from_millis(1_000);

/// A member that has not renewed its lease for this long has certainly lost it. Only a little longer than the lease, since its clients
/// wait elsewhere until then (K2, K4).
const EXPIRED: Duration = Duration::from_millis(1_200);

/// What the control leader's link to a member says about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Contact {
    /// It runs, however busy it is.
    Heard,
    /// It may stand still for a moment.
    Silent,
    /// Its process has ended, or it has been silent for too long.
    Lost,
}

/// A member, as the control leader sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemberView {
    /// The node and its current incarnation.
    pub origin: NodeIncarnation,
    /// The member has served once.
    pub active: bool,
    /// The member was declared unreachable.
    pub unreachable: bool,
    /// The member is leaving.
    pub leaving: bool,
    /// The member knows all routes.
    pub synced: bool,
    /// A leaving member holds nothing any more.
    pub empty: bool,
    /// The member is suspended.
    pub suspended: bool,
    pub contact: Contact,
    /// Time since its last renewal.
    pub silent_for: Duration,
    /// Time since it has been denied a lease, if it is.
    pub denied_for: Option<Duration>,
}

/// What to do with a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberStep {
    /// Whether the member may renew its lease from now on; `None`: as before.
    pub may_renew: Option<bool>,
    /// The member is to be suspended.
    pub suspends: bool,
    /// The commands to propose.
    pub commands: Vec<ControlCommand>,
}

/// Decides what to do with a member. A member that is to be declared unreachable or removed gets no lease any more, since a
/// lease that is granted now would outlive the command. One that is heard may fail to renew for `busy_max`.
pub(crate) fn member_step(member: &MemberView, busy_max: Duration) -> MemberStep {
    let mut step = MemberStep::default();
    let has_expired = !member.unreachable && member.silent_for > EXPIRED;
    // A member that was denied its lease stays so, even if it is heard again: the command may be in the log.
    let is_gone =
        has_expired && (member.contact == Contact::Lost || member.silent_for > busy_max || member.denied_for.is_some());
    step.suspends = has_expired && !is_gone && !member.suspended && member.contact == Contact::Silent;
    if is_gone {
        step.may_renew = Some(false);
        step.commands.push(ControlCommand::Unreachable(member.origin));
    } else if !member.unreachable && !member.active && member.synced {
        step.commands.push(ControlCommand::Activate(member.origin));
    }
    if member.leaving && member.empty {
        step.may_renew = Some(false);
        // The member is removed when its last lease has ended, so that nothing waits for it afterwards.
        if member.unreachable || member.denied_for.is_some_and(|denied_for| denied_for > LEASE) {
            step.commands.push(ControlCommand::Remove(member.origin.node));
        }
    } else if !member.leaving && !is_gone {
        // The member may have been leaving, and stays.
        step.may_renew = Some(true);
    }
    step
}

#[cfg(test)]
mod tests {
    use mqtt_model::identity::{Incarnation, NodeId};

    use super::*;

    const ORIGIN: NodeIncarnation = NodeIncarnation { node: NodeId(5), incarnation: Incarnation(7) };
    const BUSY_MAX: Duration = Duration::from_secs(5);
    const HEALTHY: MemberView = MemberView {
        origin: ORIGIN,
        active: true,
        unreachable: false,
        leaving: false,
        synced: true,
        empty: false,
        suspended: false,
        contact: Contact::Heard,
        silent_for: Duration::ZERO,
        denied_for: None,
    };

    #[test]
    fn members_are_activated_declared_unreachable_and_removed_in_time() {
        let (unreachable, activate, remove) = (
            ControlCommand::Unreachable(ORIGIN),
            ControlCommand::Activate(ORIGIN),
            ControlCommand::Remove(ORIGIN.node),
        );
        let ms = Duration::from_millis;
        let left = MemberView { leaving: true, empty: true, ..HEALTHY };
        let lost = MemberView { contact: Contact::Lost, silent_for: ms(1_201), ..HEALTHY };
        #[rustfmt::skip]
        let cases = [
            ("healthy", HEALTHY, Some(true), vec![]),
            ("new, without all routes", MemberView { active: false, synced: false, ..HEALTHY }, Some(true), vec![]),
            ("new, with all routes", MemberView { active: false, ..HEALTHY }, Some(true), vec![activate]),
            ("lost, its lease may last", MemberView { silent_for: EXPIRED, ..lost }, Some(true), vec![]),
            ("lost for longer", lost, Some(false), vec![unreachable.clone()]),
            ("busy", MemberView { silent_for: BUSY_MAX, ..HEALTHY }, Some(true), vec![]),
            ("stuck", MemberView { silent_for: ms(5_001), ..HEALTHY }, Some(false), vec![unreachable.clone()]),
            ("heard too late", MemberView { contact: Contact::Heard, denied_for: Some(ms(1)), ..lost }, Some(false), vec![unreachable.clone()]),
            ("unreachable already", MemberView { unreachable: true, silent_for: ms(9_000), ..HEALTHY }, Some(true), vec![]),
            ("leaving, with replicas", MemberView { leaving: true, ..HEALTHY }, None, vec![]),
            ("leaving, empty since now", left, Some(false), vec![]),
            ("leaving, its lease may last", MemberView { denied_for: Some(LEASE), ..left }, Some(false), vec![]),
            ("leaving, its lease is over", MemberView { denied_for: Some(ms(1_001)), ..left }, Some(false), vec![remove.clone()]),
            ("leaving and unreachable", MemberView { unreachable: true, ..left }, Some(false), vec![remove]),
            ("leaving and lost", MemberView { leaving: true, empty: true, ..lost }, Some(false), vec![unreachable]),
            ("kept after all", MemberView { denied_for: Some(ms(500)), ..HEALTHY }, Some(true), vec![]),
        ];
        for (name, member, may_renew, commands) in cases {
            assert_eq!(member_step(&member, BUSY_MAX), MemberStep { may_renew, suspends: false, commands }, "{name}");
        }
    }

    #[test]
    fn a_silent_member_is_suspended_once_its_lease_has_ended() {
        let silent = MemberView { contact: Contact::Silent, silent_for: 2 * EXPIRED, ..HEALTHY };
        let members = [MemberView { silent_for: EXPIRED, ..silent }, silent, MemberView { suspended: true, ..silent }];
        let steps = members.map(|member| member_step(&member, BUSY_MAX));
        assert_eq!(steps.map(|step| (step.suspends, step.commands.len())), [(false, 0), (true, 0), (false, 0)]);
    }
}
