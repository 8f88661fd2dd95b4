//! What the status of each user says.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use mqtt_admin_api::settings::Report;

use super::{Account, CONCURRENCY, Refusal, Verdicts, WRITES_MAX, certificates, room::TOO_MANY_USERS};
use crate::{
    broker::{
        names::Names,
        observe::Observed,
        status::{BROKER_INVALID, BROKER_PAUSED, Frozen},
    },
    confinement::NARROWED,
    controller::Context,
    kubernetes::verdict::Verdict,
    references,
    resources::{Binding, MqttBroker, MqttUser, MqttUserStatus, condition},
};

/// For so long a broker must be unavailable before its users stop being ready.
const OUTAGE_MIN: SignedDuration = SignedDuration::from_secs(30);

/// Says what became of each user; returns whether some are still to be told to a broker.
pub(crate) async fn tell(
    verdicts: &Verdicts,
    broker: &MqttBroker,
    observed: &Observed,
    users_sha256: &str,
    context: &Context,
) -> bool {
    let waits = waiting(observed, users_sha256);
    let is_outage = observed.reloads.is_empty() && has_long_outage(broker, (context.now)());
    // Until the hash is known, what was said of a user stays, unless that was about an earlier generation.
    let is_provisional =
        |verdict: &Result<Account, Refusal>| verdict.as_ref().is_ok_and(|account| account.is_provisional);
    let selected = verdicts.iter().filter(|(user, verdict)| !is_unedited(user) || !is_provisional(verdict));
    let states = selected.map(|(user, verdict)| {
        let state = match (verdict, &waits) {
            (Err(refusal), _) => Err(refusal.clone()),
            (Ok(account), _) if account.is_provisional => Err(Refusal::hashing()),
            (Ok(Account { refused_edit: Some(refusal), .. }), _) => Err(refusal.clone()),
            // The brokers know this one, and wait for another.
            (Ok(_), Some(waits)) if is_outage || !is_known(user) => Err(waits.clone()),
            (Ok(account), _) => certificates::lack(user, context).map_or(Ok(account.narrowing.clone()), Err),
        };
        let binding = verdict.as_ref().is_ok_and(|account| account.is_made).then(|| user.name_any());
        (user.clone(), state, binding)
    });
    let mut changes = changes(states, context);
    // Those that can connect come first, and among equals the newest user.
    changes.reverse();
    changes.sort_by_key(|(_, status)| !is_ready(status));
    changes.truncate(WRITES_MAX);
    publish_all(changes, context).await;
    waits.is_some()
        && verdicts.iter().any(|(user, verdict)| verdict.is_ok() && !is_provisional(verdict) && !is_known(user))
}

/// Whether the broker has been unavailable for longer than a restart, which is not worth a write for each user.
fn has_long_outage(broker: &MqttBroker, now: Timestamp) -> bool {
    let available = broker.status.as_ref().and_then(|status| status.condition(condition::AVAILABLE));
    available.is_some_and(|one| one.status == "False" && now.duration_since(one.last_transition_time.0) >= OUTAGE_MIN)
}

/// Whether the status is that of the user as it is.
pub(super) fn is_unedited(user: &MqttUser) -> bool {
    user.status.as_ref().is_some_and(|status| status.observed_generation == user.metadata.generation)
}

/// Whether the status says that the brokers know the user as it is.
fn is_known(user: &MqttUser) -> bool {
    user.status.as_ref().is_some_and(is_ready) && is_unedited(user)
}

/// Whether the status says that the brokers know the user, as it is or as it was.
pub(super) fn was_ready(user: &MqttUser) -> bool {
    let mut conditions = user.status.iter().flat_map(|status| &status.conditions);
    let edit_waits = conditions.any(|one| [BROKER_PAUSED, BROKER_INVALID].contains(&one.reason.as_str()));
    user.status.as_ref().is_some_and(is_ready) || edit_waits && user.metadata.generation > Some(1)
}

/// Whether the status says that the hash under the user's name is its own: it was ready, or only waits for brokers to read a change.
pub(super) fn has_stored_hash(user: &MqttUser) -> bool {
    let mut conditions = user.status.iter().flat_map(|status| &status.conditions);
    let reasons = ["NoBrokerReady", "ReloadFailed", "Spreading", "Hashing", TOO_MANY_USERS];
    let waits = conditions.any(|one| reasons.contains(&one.reason.as_str()));
    was_ready(user) || waits && user.metadata.generation > Some(1)
}

fn is_ready(status: &MqttUserStatus) -> bool {
    status.conditions.iter().any(|one| one.type_ == condition::READY && one.status == "True")
}

/// Says to the users of a broker that does not exist that it doesn't.
pub(crate) async fn tell_orphans(broker: &Names, context: &Context) {
    let users = context.caches.mqtt_users.of_broker(broker);
    let refusal = Refusal {
        reason: "BrokerMissing",
        message: format!("there is no MqttBroker {} in namespace {}: make it", broker.broker, broker.namespace),
    };
    users.iter().for_each(|user| context.connections.tell(user, None));
    let states = users.into_iter().map(|user| (user, Err(refusal.clone()), None));
    publish_all(changes(states, context), context).await;
}

/// Says to new and edited users that the brokers do not know them as they are.
pub(crate) async fn tell_frozen(broker: &Names, frozen: Frozen, context: &Context) {
    let Verdict { reason, message, .. } = frozen.verdict("user", broker);
    let refusal = Refusal { reason, message };
    let edited = context.caches.mqtt_users.of_broker(broker).into_iter().filter(|user| !is_unedited(user));
    let states = edited.take(WRITES_MAX).map(|user| {
        let binding = user.status.as_ref().and_then(|status| Some(status.binding.clone()?.name));
        (user, Err(refusal.clone()), binding)
    });
    publish_all(changes(states, context), context).await;
}

/// What users wait for, if not all ready brokers have read the file with them.
fn waiting(observed: &Observed, users_sha256: &str) -> Option<Refusal> {
    if observed.reloads.is_empty() {
        return Some(Refusal { reason: "NoBrokerReady", message: "no broker is ready to take the user".to_owned() });
    }
    // A broker tells the hash of the file that it has read, also if it has refused it.
    let is_of_users =
        |error: &&String| ["auth.password_file", "auth.acl_file"].iter().any(|key| error.starts_with(key));
    if let Some(error) = observed.reloads.values().flat_map(|reload| &reload.failed).find(is_of_users) {
        return Some(Refusal {
            reason: "ReloadFailed",
            message: format!("a broker keeps its previous users: {error}"),
        });
    }
    if let Some((pod, _)) = observed.silent_brokers().next() {
        return Some(Refusal { reason: "Spreading", message: format!("{pod} does not say whether it knows the user") });
    }
    let behind = |reload: &&Report| reload.users_sha256.as_ref().is_some_and(|read| read != users_sha256);
    let behind = observed.reloads.values().filter(behind).count();
    (behind > 0).then(|| Refusal {
        reason: "Spreading",
        message: format!("{behind} of {} brokers have not read of the user yet", observed.reloads.len()),
    })
}

fn status(user: &MqttUser, state: Readiness, binding: Option<String>, now: Timestamp) -> MqttUserStatus {
    let verdict = match state {
        Ok(None) => Verdict::yes("Known", "all brokers know the user"),
        Ok(Some(narrowing)) => Verdict::yes(NARROWED, narrowing),
        Err(refusal) => Verdict::no(refusal.reason, refusal.message),
    };
    let before = user.status.as_ref().map_or(&[][..], |status| &status.conditions);
    MqttUserStatus {
        conditions: vec![verdict.condition(condition::READY, before, user.metadata.generation, now)],
        observed_generation: user.metadata.generation,
        connections: None,
        binding: binding.map(|name| Binding { name }),
        references: references::of_user(user),
    }
}

/// Why a user is not ready, or else why its rules allow less than they say.
type Readiness = Result<Option<String>, Refusal>;

/// What the status of a user is made from: the user, why it is not ready, and its Secret.
type UserState = (Arc<MqttUser>, Readiness, Option<String>);

/// The users whose status says something else, each with its new one.
fn changes(states: impl Iterator<Item = UserState>, context: &Context) -> Vec<(Arc<MqttUser>, MqttUserStatus)> {
    let now = (context.now)();
    let change = |(user, state, binding): UserState| {
        let status = status(&user, state, binding, now);
        // They are written by themselves.
        let said = user.status.clone().map(|said| MqttUserStatus { connections: None, ..said });
        (said.as_ref() != Some(&status)).then_some((user, status))
    };
    states.filter_map(change).collect()
}

/// A failure is told in the log only: the next reconcile tries again.
async fn publish_all(changes: Vec<(Arc<MqttUser>, MqttUserStatus)>, context: &Context) {
    let publish = |(user, status): (Arc<MqttUser>, MqttUserStatus)| async move {
        context.write_status(&*user, &status).await;
    };
    stream::iter(changes).for_each_concurrent(CONCURRENCY, publish).await;
}
