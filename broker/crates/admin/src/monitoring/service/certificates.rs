//! Certificates and revocation lists that are not valid, or not for much longer.

use jiff::Timestamp;
use mqtt_admin_api::node::Fault;
use mqtt_runtime::x509::validity::{Role, Validity};

use super::new_fault;
use crate::monitoring::journal::shortened;
use crate::monitoring::limits::{
    CERTIFICATE_LIFE_PARTS, CERTIFICATE_WARNING_SECONDS_MAX, CERTIFICATE_WARNING_SECONDS_MIN, NAMED_MAX,
};

const EXPIRED: &str = "certificate_expired";
const NOT_YET_VALID: &str = "certificate_not_yet_valid";
const EXPIRING: &str = "certificate_expiring";

/// The worst faults among all that one listener, or the links, use.
pub(super) fn faults(place: &str, all: &[Validity], now: i64) -> Vec<Fault> {
    // While a CA is renewed, a file has both of its certificates. Each leaf has clients of its own.
    let is_replaced = |one: &Validity| {
        let mut alike = all.iter().filter(|other| other.role == one.role && other.name == one.name);
        one.role != Role::Leaf && alike.any(|other| fault(place, other, now).is_none())
    };
    let mut faults: Vec<_> =
        all.iter().filter_map(|one| fault(place, one, now).filter(|_| !is_replaced(one))).collect();
    faults.sort_by_key(|fault| !fault.is_critical());
    faults.truncate(NAMED_MAX);
    faults
}

fn fault(place: &str, validity: &Validity, now: i64) -> Option<Fault> {
    let Validity { role, not_before, not_after, .. } = *validity;
    let warning_seconds = ((not_after - not_before) / CERTIFICATE_LIFE_PARTS)
        .clamp(CERTIFICATE_WARNING_SECONDS_MIN, CERTIFICATE_WARNING_SECONDS_MAX);
    let renew = "Renew it in its file or Secret; the node reads it without a restart.";
    let (kind, state, date, next_step) = if now > not_after {
        (EXPIRED, "expired on", not_after, renew)
    } else if now < not_before {
        (
            NOT_YET_VALID,
            "is not valid before",
            not_before,
            "Check the clocks of the node and of the issuer, or put the previous one back.",
        )
    } else if not_after - now < warning_seconds && role != Role::RevocationList {
        (EXPIRING, "expires on", not_after, renew)
    } else {
        return None;
    };
    let (thing, effect) = match role {
        Role::Leaf => ("certificate", " New connections fail."),
        Role::Issuer => ("chain's certificate", " New connections fail."),
        Role::Chain => ("chain's certificate", " New connections may fail."),
        Role::Authority => ("CA certificate", " It is trusted until it is removed."),
        Role::RevocationList => ("revocation list of", " It is obeyed, but may lack newer revocations."),
    };
    let date = Timestamp::from_second(date).unwrap_or(Timestamp::MAX).strftime("%Y-%m-%d %H:%M:%S UTC");
    let effect = if kind == EXPIRING { "" } else { effect };
    let what = format!("The {thing} {:?} for {place} {state} {date}.{effect}", shortened(&validity.name));
    Some(new_fault(kind, kind != EXPIRING && matches!(role, Role::Leaf | Role::Issuer), what, next_step))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The faults of certificates with one name, each valid from one day to another; today is day 0.
    fn found(role: Role, days: &[(i64, i64)]) -> String {
        let validity = |&(from, to): &(i64, i64)| Validity {
            role,
            name: "CN=a".into(),
            not_before: from * 86_400,
            not_after: to * 86_400,
        };
        let faults = faults("here", &days.iter().map(validity).collect::<Vec<_>>(), 0);
        faults.iter().map(|fault| format!("{:?} {}", fault.severity, fault.kind)).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn only_what_fails_handshakes_is_critical() {
        for role in [Role::Leaf, Role::Issuer] {
            assert_eq!(found(role, &[(-9, -1)]), "Critical certificate_expired");
            assert_eq!(found(role, &[(1, 90)]), "Critical certificate_not_yet_valid");
        }
        for role in [Role::Chain, Role::Authority, Role::RevocationList] {
            assert_eq!(found(role, &[(-9, -1)]), "Warning certificate_expired");
            assert_eq!(found(role, &[(-9, -1), (-2, 90)]), "", "it is renewed");
        }
        assert_eq!(found(Role::Leaf, &[(-9, -1), (-2, 90)]), "Critical certificate_expired");
    }

    #[test]
    fn the_warning_comes_after_the_usual_time_of_renewal() {
        for (well, late) in [((-76, 14), (-77, 13)), ((-20, 10), (-23, 7)), ((0, 3), (0, 2))] {
            assert_eq!([well, late].map(|days| found(Role::Leaf, &[days])), ["", "Warning certificate_expiring"]);
        }
        assert_eq!(found(Role::RevocationList, &[(0, 1)]), "", "many lists are issued daily");
    }
}
