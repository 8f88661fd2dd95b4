//! The truth table of the conditions; and the status of a resource at rest must equal the previous one.

mod causes;
mod outages;
mod waiting;

use std::sync::Arc;

use mqtt_admin_api::cluster::{Cluster, Survives};
use mqtt_admin_api::node::{Storage, StorageState};
use mqtt_admin_api::settings::Report;
use serde_json::json;

use super::*;
use crate::{
    broker::{
        observe::Memory,
        plan::{VOLUMES_LOST, Waiting},
    },
    broker_client::Node,
    fixtures::{Draft, broker, healthy_cluster, healthy_node, nothing, now, pod, settings},
    resources::condition,
};

/// The configurations that the brokers should have read.
const CONFIG: &str = "current";
const SPEC: &str = "{image: i, replicas: 3}";

/// Three brokers at rest, which a test can change.
#[derive(Debug)]
struct Situation {
    broker: MqttBroker,
    observed: Observed,
    outcome: Outcome,
}

impl Situation {
    fn at_rest() -> Self {
        let mut draft = Draft::of(SPEC);
        draft.plan.waiting = None;
        let resources = Box::new(draft.applied());
        let plan = Box::new(draft.plan);
        let mut observed = nothing();
        observed.pods = (0..3).map(|ordinal| (ordinal, pod(ordinal, true, &plan.restart_hash))).collect();
        observed.cluster = Ok(healthy_cluster(3));
        Self {
            broker: (*broker(SPEC)).clone(),
            observed,
            outcome: Outcome::Applied {
                plan,
                resources,
                config_sha256: CONFIG.to_owned(),
                failures: Vec::new(),
                step_failure: None,
            },
        }
    }

    fn status(&self) -> MqttBrokerStatus {
        status_of(&self.broker, &self.observed, &self.outcome, &settings(), now())
    }

    /// The conditions as a capital for True, a small letter for False, `?` for Unknown, in their order.
    fn letters(&self) -> String {
        let letters = ['R', 'A', 'P', 'D', 'F', 'C', 'H'];
        self.status()
            .conditions
            .iter()
            .zip(letters)
            .map(|(condition, letter)| match condition.status.as_str() {
                "True" => letter,
                "False" => letter.to_ascii_lowercase(),
                _ => '?',
            })
            .collect()
    }

    /// The status and the reason of a condition, and its message.
    fn condition(&self, type_: &str) -> (String, String) {
        let condition = self.status().condition(type_).cloned().unwrap();
        (format!("{} {}", condition.status, condition.reason), condition.message)
    }

    fn waiting(mut self, reason: &'static str) -> Self {
        if let Outcome::Applied { plan, .. } = &mut self.outcome {
            plan.waiting = Some(Waiting { reason, message: "waiting".to_owned() });
        }
        self
    }

    fn ready(mut self, ready: [bool; 3]) -> Self {
        let Outcome::Applied { plan, .. } = &self.outcome else { return self };
        self.observed.pods =
            (0..3).zip(ready).map(|(ordinal, ready)| (ordinal, pod(ordinal, ready, &plan.restart_hash))).collect();
        self
    }

    fn cluster(mut self, change: impl Fn(&mut Cluster)) -> Self {
        let mut cluster = healthy_cluster(3);
        change(&mut cluster);
        self.observed.cluster = Ok(cluster);
        self
    }

    fn missing(mut self, secret: &str) -> Self {
        self.observed.missing_secrets.push(secret.to_owned());
        self
    }

    /// The configuration that each broker has read last, and those that it could not apply.
    fn reloads(mut self, read: [&str; 3], failed: &[&str]) -> Self {
        let reloads = (0..).zip(read).map(|(ordinal, read)| {
            let failed = failed.iter().map(|what| (*what).to_owned()).collect();
            (format!("mqtt-{ordinal}"), Report { config_sha256: Some(read.to_owned()), failed, ..Report::default() })
        });
        self.observed.reloads = reloads.collect();
        self
    }

    /// The state of one broker's volume.
    fn storage(mut self, pod: &str, state: StorageState, reason: &str) -> Self {
        let storage = Storage { state, reason: reason.to_owned() };
        self.observed.nodes.insert(pod.to_owned(), Node { storage, ..healthy_node() });
        self
    }

    /// What one broker says of itself.
    fn says(mut self, pod: &str, not_ready: &str) -> Self {
        self.observed.nodes.insert(pod.to_owned(), Node { not_ready: not_ready.to_owned(), ..healthy_node() });
        self
    }

    fn silent(mut self) -> Self {
        self.observed.cluster = Err("they are silent".to_owned());
        self.lasting()
    }

    /// What is so was so a minute ago, too.
    fn lasting(mut self) -> Self {
        let memory = Memory::default();
        memory.compare("", &self.observed, now() - jiff::SignedDuration::from_mins(1));
        self.observed.since = memory.compare("", &self.observed, now());
        self
    }

    /// What is so is so for the first time, and before it all was well.
    fn at_first(mut self) -> Self {
        self.broker.status = Some(Self::at_rest().status());
        self.observed.since = Memory::default().compare("", &self.observed, now());
        self
    }

    fn outcome(mut self, outcome: Outcome) -> Self {
        self.outcome = outcome;
        self
    }
}

/// Ready, Available, Progressing, Degraded, FailoverReady, ConfigApplied, paused (H, hands off): capital for True.
#[test]
fn each_situation_has_its_conditions() {
    let rest = Situation::at_rest;
    let invalid = || Outcome::Invalid(crate::broker::validate::Invalid(Vec::new()));
    let failed = || Outcome::Failed { reason: "NameTaken", message: "taken".to_owned() };
    let old = |cluster: &mut Cluster| cluster.by_majority = false;
    let leaderless = |cluster: &mut Cluster| cluster.shards.without_leader = 1;
    let rows = [
        ("at rest", rest(), "RApdFCh"),
        ("scaling", rest().waiting("Scaling"), "RAPdFCh"),
        ("no pod is ready yet", rest().waiting("Starting").ready([false; 3]).silent(), "raPd?ch"),
        ("no pod is ready any more, and one says what it knew", rest().ready([false; 3]).cluster(old), "rapd?ch"),
        ("one of three is ready", rest().waiting("Starting").ready([true, false, false]), "rAPdfch"),
        ("two of three are ready", rest().waiting("Starting").ready([true, true, false]), "rAPdfch"),
        ("a shard has no leader for a moment", rest().cluster(leaderless).at_first(), "RApdFCh"),
        ("a shard has no leader", rest().cluster(leaderless).lasting(), "rapdFCh"),
        ("a replica is behind", rest().cluster(|cluster| cluster.failover_ready = false), "RApdfCh"),
        ("a member is lost", rest().cluster(|cluster| cluster.members[1].state = MemberState::Unreachable), "RApDFCh"),
        ("brokers are ready but silent for a moment", rest().silent().at_first(), "RApdFCh"),
        ("brokers are ready but silent", rest().silent(), "??pD?Ch"),
        ("a Secret is missing", rest().waiting("SecretMissing").missing("Secret s is missing"), "RAPDFCh"),
        ("all have read their settings", rest().reloads([CONFIG; 3], &[]), "RApdFCh"),
        ("one has not read them yet", rest().reloads([CONFIG, CONFIG, "old"], &[]), "rApdFch"),
        ("a new password file makes no sense", rest().reloads([CONFIG; 3], &["line 3"]), "rApDFch"),
        ("a volume is full", rest().storage("mqtt-1", StorageState::Full, ""), "RApDFCh"),
        (
            "its broker is not ready for it",
            rest().ready([true, true, false]).storage("mqtt-2", StorageState::Full, ""),
            "rApDfch",
        ),
        ("a volume has failed", rest().storage("mqtt-1", StorageState::Failed, "sync failed"), "RApDFCh"),
        ("volumes are well", rest().storage("mqtt-1", StorageState::Healthy, ""), "RApdFCh"),
        ("the resource is wrong", rest().outcome(invalid()), "rApDFch"),
        ("a name is taken", rest().outcome(failed()), "rAPDFch"),
        ("paused", rest().outcome(Outcome::Paused), "?ApdF?h"),
    ];
    for (what, situation, letters) in rows {
        assert_eq!(situation.letters(), letters, "{what}");
    }
}

#[test]
fn a_broker_that_is_not_ready_says_why_in_its_own_words() {
    let situation = Situation::at_rest().waiting("Starting").ready([false; 3]);
    let status = situation.says("mqtt-0", "has not joined a cluster yet").says("mqtt-1", "drains").status();
    let words = "; mqtt-0: has not joined a cluster yet; mqtt-1: drains";
    for type_ in [condition::READY, condition::AVAILABLE, condition::PROGRESSING, condition::FAILOVER_READY] {
        let message = &status.condition(type_).unwrap().message;
        let said = words.split("; ").all(|word| message.contains(word));
        assert!(said, "{type_}: {message}");
    }
}

#[test]
fn one_object_that_cannot_be_written_is_told_and_changes_no_other_condition() {
    let mut situation = Situation::at_rest();
    let Outcome::Applied { failures, .. } = &mut situation.outcome else { unreachable!() };
    failures.push(ApplyError::Foreign { kind: "PodMonitor".to_owned(), name: "mqtt".to_owned() });
    assert_eq!(situation.letters(), "RApDFCh");
    assert_eq!(situation.status().condition(condition::DEGRADED).unwrap().reason, "NameTaken");
}

#[test]
fn a_pod_that_is_not_made_is_told_with_its_cause() {
    let mut situation = Situation::at_rest();
    let Outcome::Applied { resources, .. } = &situation.outcome else { unreachable!() };
    situation.observed.stateful_set = Some(Arc::new(resources.stateful_set.clone()));
    situation.observed.pods.pop();
    let said = "create Pod mqtt-2 in StatefulSet mqtt failed error: pods \"mqtt-2\" is forbidden: exceeded quota: few";
    situation.observed.warnings.insert("mqtt-2".to_owned(), said.to_owned());
    let status = situation.status();
    let degraded = status.condition(condition::DEGRADED).unwrap();
    assert_eq!((degraded.status.as_str(), degraded.reason.as_str()), ("True", "QuotaExceeded"));
    assert!(status.is_true(condition::AVAILABLE), "the others serve");
}

#[test]
fn what_brokers_could_not_read_is_told_once() {
    let status = Situation::at_rest().reloads([CONFIG; 3], &["auth.password_file: line 3"]).status();
    let degraded = status.condition(condition::DEGRADED).unwrap();
    assert_eq!(degraded.reason, "ReloadFailed");
    assert_eq!(
        degraded.message,
        "what was before stays in force on mqtt-0, mqtt-1, mqtt-2: auth.password_file: line 3"
    );
}

#[test]
fn a_volume_that_takes_nothing_is_told_with_its_claim_and_the_remedy() {
    let situation = Situation::at_rest().storage("mqtt-1", StorageState::Full, "");
    let full = situation.status();
    let degraded = full.condition(condition::DEGRADED).unwrap();
    assert_eq!(degraded.reason, "VolumeFull");
    assert_eq!(
        degraded.message,
        "the volume of mqtt-1 is full (claim data-mqtt-1), and accepts no writes: raise persistence.size"
    );
    let well = situation.storage("mqtt-1", StorageState::Healthy, "").status();
    assert_eq!(well.condition(condition::DEGRADED).unwrap().reason, "AsExpected");
    assert_eq!(news(Some(&well), &full, Course::default()).first().map(|event| event.reason), Some("Degraded"));
    assert_eq!(news(Some(&full), &well, Course::default()).first().map(|event| event.reason), Some("Recovered"));

    let both = Situation::at_rest().storage("mqtt-0", StorageState::Full, "").storage(
        "mqtt-2",
        StorageState::Failed,
        "sync failed: EIO",
    );
    let both = both.status();
    let degraded = both.condition(condition::DEGRADED).unwrap();
    assert_eq!(degraded.reason, "VolumeFull");
    let failed = "the volume of mqtt-2 has failed (claim data-mqtt-2), nothing is stored on it any more: see to it, then delete the pod: sync failed: EIO";
    assert!(degraded.message.ends_with(failed), "{}", degraded.message);
}

#[test]
fn a_status_at_rest_is_equal_to_the_one_before() {
    let mut situation = Situation::at_rest();
    let first = situation.status();
    // Through the API server and back, an hour later.
    situation.broker.status = Some(serde_json::from_value(serde_json::to_value(&first).unwrap()).unwrap());
    let later = now() + jiff::SignedDuration::from_hours(1);
    let again = status_of(&situation.broker, &situation.observed, &situation.outcome, &settings(), later);
    assert_eq!(again, first);
    assert!(news(Some(&first), &again, Course::default()).is_empty());
}

#[test]
fn a_condition_keeps_its_time_until_its_status_changes() {
    let mut situation = Situation::at_rest();
    situation.broker.status = Some(situation.status());
    let situation = situation.cluster(|cluster| cluster.failover_ready = false);
    let later = now() + jiff::SignedDuration::from_hours(1);
    let status = status_of(&situation.broker, &situation.observed, &situation.outcome, &settings(), later);
    let since = |type_: &str| status.condition(type_).unwrap().last_transition_time.0;
    assert_eq!(since(condition::AVAILABLE), now());
    assert_eq!(since(condition::FAILOVER_READY), later);
}

#[test]
fn numbers_come_from_the_pods_and_the_brokers() {
    let status = Situation::at_rest().ready([true, true, false]).status();
    assert_eq!((status.replicas, status.ready_replicas, status.members), (3, 2, Some(3)));
    assert_eq!((status.connections, status.sessions, status.shards_under_replicated), (Some(12), Some(4), Some(0)));
    assert_eq!(status.version.as_deref(), Some("0.1.0"));
    assert_eq!(status.survives.as_deref(), Some("1 node"));
    assert_eq!(status.endpoint.as_deref(), Some("mqtt.ns.svc.cluster.local:1883"));
    assert_eq!(
        status.selector.as_deref(),
        Some(
            "app.kubernetes.io/managed-by=mqtt-operator,app.kubernetes.io/name=mqtt-broker,mqttbroker.dev/broker=mqtt"
        )
    );
}

#[test]
fn what_may_fail_is_said_only_while_somebody_knows() {
    let zones = |cluster: &mut Cluster| cluster.survives = Some(Survives { nodes: 1, zones: Some(1) });
    let status = Situation::at_rest().cluster(zones).status();
    assert_eq!(status.survives.as_deref(), Some("1 node, 1 zone"));
    let failover = status.condition(condition::FAILOVER_READY).unwrap();
    assert!(failover.message.ends_with("; what may fail at once: 1 node, 1 zone"), "{}", failover.message);
    assert_eq!(Situation::at_rest().silent().status().survives, None);
}

#[test]
fn an_open_broker_behind_a_load_balancer_is_told_once() {
    let status = |spec: &str| {
        let mut situation = Situation::at_rest();
        situation.broker = (*broker(spec)).clone();
        situation.status()
    };
    let closed = status("{image: i, service: {type: LoadBalancer}}");
    assert!(closed.condition(condition::EXPOSED).is_none());
    assert_eq!(closed.binding.as_ref().map(|binding| binding.name.as_str()), Some("mqtt-user"));
    assert!(status("{image: i, auth: {allowAnonymous: true}}").condition(condition::EXPOSED).is_none());

    let open = status("{image: i, auth: {allowAnonymous: true}, service: {type: LoadBalancer}}");
    assert!(open.is_true(condition::EXPOSED) && open.binding.is_none());
    let told = |before: &MqttBrokerStatus| news(Some(before), &open, Course::default()).len();
    assert_eq!((told(&closed), told(&open)), (1, 0));
}

#[test]
fn each_listener_is_told_with_its_url_and_the_end_of_its_certificate() {
    let spec = "
image: i
listeners:
- {name: mqtt, type: mqtt}
- {name: web, type: wss, port: 443, tls: {secretName: a, furtherSecretNames: [b]}, service: {type: LoadBalancer}}";
    let mut situation = Situation::at_rest();
    situation.broker = (*broker(spec)).clone();
    let mut resources = Draft::of(spec).applied();
    resources.client_services[1].status =
        Some(serde_yaml::from_str("{loadBalancer: {ingress: [{ip: '2001:db8::1'}]}}").unwrap());
    let Outcome::Applied { resources: applied, .. } = &mut situation.outcome else { unreachable!() };
    **applied = resources;
    let end = |days: i64| now() + jiff::SignedDuration::from_hours(24 * days);
    situation.observed.certificates = [("a".to_owned(), end(30)), ("b".to_owned(), end(7))].into();
    let status = situation.status();
    let told: Vec<_> = status.listeners.iter().map(|one| (one.url.as_str(), one.certificate_expires.clone())).collect();
    let web = ("wss://[2001:db8::1]:443/mqtt", Some(Time(end(7))));
    assert_eq!(told, [("mqtt://mqtt.ns.svc.cluster.local:1883", None), web.clone()]);

    // Nobody reads Secrets while the resource is paused.
    situation.broker.status = Some(status);
    situation.observed.certificates.clear();
    situation.outcome = Outcome::Paused;
    assert_eq!(situation.status().listeners[1].certificate_expires, web.1);
}

#[test]
fn a_load_balancer_without_an_address_is_named_and_holds_up_no_wait() {
    for (status, reason) in
        [("{}", "LoadBalancerPending"), ("{loadBalancer: {ingress: [{hostname: a}]}}", "AsAskedFor")]
    {
        let mut situation = Situation::at_rest();
        let Outcome::Applied { resources, .. } = &mut situation.outcome else { unreachable!() };
        **resources = Draft::of("{service: {type: LoadBalancer}}").applied();
        resources.client_services[0].status = Some(serde_yaml::from_str(status).unwrap());
        assert_eq!(situation.letters(), "RApdFCh");
        assert_eq!(situation.condition(condition::READY).0, format!("True {reason}"));
        for type_ in [condition::READY, condition::PROGRESSING] {
            assert_eq!(situation.condition(type_).1.contains("Service mqtt has no address"), status == "{}");
        }
    }
}

#[test]
fn an_expired_certificate_is_told() {
    let mut situation = Situation::at_rest();
    situation.observed.certificates.insert("a".to_owned(), now());
    assert_eq!(situation.letters(), "rApDFCh");
    let status = situation.status();
    let degraded = status.condition(condition::DEGRADED).unwrap();
    assert!(degraded.reason == "CertificateExpired" && degraded.message.contains("Secret a"), "{}", degraded.message);
}

#[test]
fn what_a_ready_broker_finds_is_told_and_leaves_it_available() {
    for (kind, severity, letters, degraded) in [
        ("certificate_not_yet_valid", "critical", "rApDFCh", "True CertificateNotYetValid"),
        ("certificate_expired", "warning", "RApDFCh", "True CertificateExpired"),
        ("certificate_expiring", "warning", "RApdFCh", "False CertificateExpiring"),
        ("connections_refused", "critical", "rApDFCh", "True ConnectionsRefused"),
        ("auth_source_unavailable", "warning", "RApDFCh", "True AuthSourceUnavailable"),
        ("probe_unanswered", "warning", "RApDFCh", "True ProbeUnanswered"),
        ("link_down", "warning", "RApDFCh", "True LinkDown"),
        ("link_slow", "warning", "RApDFCh", "True LinkSlow"),
        ("node_unstable", "warning", "RApDFCh", "True NodeUnstable"),
    ] {
        let mut situation = Situation::at_rest();
        let faults = format!("[{{kind: {kind}, severity: {severity}, what: Broken., next_step: Mend it.}}]");
        situation.observed.nodes.entry("mqtt-0".to_owned()).or_insert_with(healthy_node);
        situation.observed.nodes.entry("mqtt-1".to_owned()).or_insert_with(healthy_node).faults =
            serde_yaml::from_str(&faults).unwrap();
        assert_eq!(situation.letters(), letters, "{kind}");
        assert_eq!(situation.condition(condition::DEGRADED), (degraded.to_owned(), "Broken. Mend it.".to_owned()));
    }
}

#[test]
fn ready_is_false_with_the_error_of_a_source_that_no_broker_reaches() {
    let mut situation = Situation::at_rest();
    let faults = "[{kind: connections_refused, severity: critical, what: Refused.},
                   {kind: auth_source_unavailable, severity: warning, what: Wrong password., next_step: Mend it.}]";
    for pod in ["mqtt-0", "mqtt-1", "mqtt-2"] {
        situation.observed.nodes.entry(pod.to_owned()).or_insert_with(healthy_node).faults =
            serde_yaml::from_str(faults).unwrap();
    }
    let expected = ("False AuthSourceUnavailable".to_owned(), "Wrong password. Mend it.".to_owned());
    assert_eq!(situation.condition(condition::READY), expected);
}

#[test]
fn publishers_that_wait_for_a_store_degrade_the_resource_but_hold_up_no_change() {
    let mut situation = Situation::at_rest();
    assert!(situation.status().condition(condition::PUBLISHERS_WAITING).is_none());
    let wait = |situation: &mut Situation, pod: &str, waiting: &str| {
        situation.observed.nodes.entry(pod.to_owned()).or_insert_with(healthy_node).shortages.waiting =
            serde_yaml::from_str(waiting).unwrap();
        situation.condition(condition::PUBLISHERS_WAITING)
    };
    let (state, message) = wait(&mut situation, "mqtt-0", "{publishers: 3, since_ms: 130000}");
    assert_eq!((&*state, situation.letters()), ("True LimitReached", Situation::at_rest().letters()));
    assert!(message.starts_with("3 publishers wait at a quota or the limit of a queue, since 1970-01-01 00:02 UTC"));

    let told = wait(&mut situation, "mqtt-1", "{publishers: 120, publishers_for_store: 120, since_ms: 61000}");
    assert!(told.1.starts_with("at least 100 publishers wait for room in a store, since 1970-01-01 00:01 UTC"));
    assert_eq!((&*told.0, &situation.condition(condition::DEGRADED)), ("True StoreFull", &told));
    assert_eq!(situation.letters(), "RApDFCh");
    assert!(!is_hindered(&situation.status()));
    let later = wait(&mut situation, "mqtt-1", "{publishers: 170, publishers_for_store: 170, since_ms: 62000}");
    assert_eq!(later, told, "the status is not written for each publisher");
}

#[test]
fn suspended_subscriptions_have_a_condition_of_their_own_and_turn_no_other() {
    let mut situation = Situation::at_rest();
    assert!(situation.status().condition(condition::SUBSCRIPTIONS_SUSPENDED).is_none());
    for (pod, what) in [("mqtt-0", "Of ann."), ("mqtt-1", "Of bob."), ("mqtt-2", "Of ann.")] {
        let faults =
            format!("[{{kind: subscriptions_suspended, severity: warning, what: {what}, next_step: Mend it.}}]");
        situation.observed.nodes.entry(pod.to_owned()).or_insert_with(healthy_node).faults =
            serde_yaml::from_str(&faults).unwrap();
    }
    let expected = ("True RightLost".to_owned(), "Of ann. Of bob. Mend it.".to_owned());
    assert_eq!(situation.condition(condition::SUBSCRIPTIONS_SUSPENDED), expected);
    assert_eq!(situation.letters(), Situation::at_rest().letters());
}

#[test]
fn one_ready_broker_that_stays_silent_makes_ready_unknown() {
    let silent = || {
        let mut situation = Situation::at_rest();
        situation.observed.unanswered.insert("mqtt-1".to_owned(), "it did not answer".to_owned());
        situation
    };
    assert_eq!([silent().at_first().letters(), silent().lasting().letters()], ["RApdFCh", "?ApDF?h"]);
}

#[test]
fn founded_stays_founded() {
    let mut situation = Situation::at_rest();
    situation.broker.status = Some(situation.status());
    assert!(situation.silent().status().initialised);
}

#[test]
fn a_cluster_without_volumes_says_how_to_begin_anew() {
    let status = Situation::at_rest().waiting(VOLUMES_LOST).silent().status();
    let degraded = status.condition(condition::DEGRADED).unwrap();
    assert_eq!((degraded.status.as_str(), degraded.reason.as_str()), ("True", VOLUMES_LOST));
    assert_eq!(degraded.message, status.condition(condition::PROGRESSING).unwrap().message);
}

#[test]
fn changes_are_told_once() {
    let situation = Situation::at_rest();
    let good = situation.status();
    let reasons = |before: Option<&MqttBrokerStatus>, after: &MqttBrokerStatus| {
        news(before, after, Course::default()).into_iter().map(|event| event.reason).collect::<Vec<_>>()
    };
    assert_eq!(reasons(None, &good), ["Founded", "Available", "FailoverReady"]);
    let resumed = news(None, &good, Course { resumed: true, ..Course::default() });
    assert_eq!(resumed.first().map(|event| event.reason), Some("Resumed"));
    let bad = situation.ready([false; 3]).cluster(|cluster| cluster.failover_ready = false).status();
    assert_eq!(reasons(Some(&good), &bad), ["Unavailable"]);
    assert_eq!(reasons(Some(&bad), &good), ["Available", "FailoverReady"]);
}

mod properties {
    //! Properties that every status must have, whatever was observed.

    use proptest::prelude::*;

    use super::*;

    /// Any observation: which pods are ready and current, what the brokers report, and what the operator waits for.
    fn situations() -> impl Strategy<Value = Situation> {
        let pods = proptest::collection::vec((any::<bool>(), any::<bool>()), 0..=4);
        let cluster = proptest::option::of((any::<bool>(), 0..3_u32, any::<bool>(), any::<bool>()));
        (pods, cluster, any::<bool>(), any::<bool>(), 0..5_u8).prop_map(|(pods, cluster, waits, lacks, ended)| {
            let mut situation = Situation::at_rest();
            if waits {
                situation = situation.waiting("Scaling");
            }
            if lacks {
                situation = situation.missing("Secret s is missing");
            }
            let Outcome::Applied { plan, .. } = &situation.outcome else { unreachable!() };
            let hash = plan.restart_hash.clone();
            situation.observed.pods = (0..)
                .zip(pods)
                .map(|(ordinal, (ready, current))| (ordinal, pod(ordinal, ready, if current { &hash } else { "old" })))
                .collect();
            situation = match cluster {
                None => situation.silent(),
                Some((failover_ready, without_leader, by_majority, reachable)) => situation.cluster(|cluster| {
                    cluster.failover_ready = failover_ready;
                    cluster.shards.without_leader = without_leader;
                    cluster.by_majority = by_majority;
                    if !reachable {
                        cluster.members[0].state = MemberState::Unreachable;
                    }
                }),
            };
            match ended {
                0 => situation.outcome(Outcome::Paused),
                1 => situation.outcome(Outcome::Invalid(crate::broker::validate::Invalid(Vec::new()))),
                2 => situation.outcome(Outcome::Failed { reason: "NameTaken", message: "taken".to_owned() }),
                _ => situation,
            }
        })
    }

    proptest! {
        #[test]
        fn nothing_is_claimed_that_was_not_seen(situation in situations()) {
            let status = situation.status();
            let observed = &situation.observed;
            let ready: Vec<i32> =
                observed.pods.iter().filter(|(_, pod)| is_ready(pod)).map(|(ordinal, _)| *ordinal).collect();
            let cluster = observed.known_cluster().ok().filter(|_| !ready.is_empty());
            let types: Vec<&str> = status.conditions.iter().map(|one| one.type_.as_str()).collect();
            let (always, further) = types.split_at(condition::ALL.len());
            prop_assert_eq!(always, condition::ALL);
            prop_assert!(matches!(further, [] | [condition::RECONCILING | condition::STALLED]), "{:?}", further);

            if status.is_true(condition::AVAILABLE) {
                prop_assert!(cluster.is_some_and(|cluster| cluster.shards.without_leader == 0));
            }
            if status.is_true(condition::FAILOVER_READY) {
                prop_assert!(cluster.is_some_and(|cluster| cluster.failover_ready));
                prop_assert!((0..3).all(|member| ready.contains(&member)), "a member is not ready");
            }
            if status.is_true(condition::READY) {
                prop_assert!(status.is_true(condition::AVAILABLE) && status.is_true(condition::CONFIG_APPLIED));
            }
            let ready = ready.len();
            let applied = matches!(situation.outcome, Outcome::Applied { .. });
            if status.is_true(condition::CONFIG_APPLIED) {
                prop_assert!(applied && ready >= 3);
            }
            if !status.is_true(condition::DEGRADED) {
                prop_assert!(observed.missing_secrets.is_empty() || !applied);
                let all_reachable = |cluster: &Cluster| {
                    cluster.members.iter().all(|member| member.state != MemberState::Unreachable)
                };
                prop_assert!(cluster.is_none_or(all_reachable));
            }
            for one in &status.conditions {
                let quiet = ["AsExpected", "NotAnnotated", "Invalid"].contains(&one.reason.as_str());
                prop_assert!(quiet || !one.message.is_empty(), "{} says nothing", one.type_);
            }
        }

        /// Whatever they say, and whatever was said before.
        #[test]
        fn nothing_is_well_while_no_broker_is_ready(situation in situations(), was_well in any::<bool>()) {
            let mut situation = situation;
            for (_, pod) in &mut situation.observed.pods {
                let conditions = Arc::make_mut(pod).status.as_mut().and_then(|status| status.conditions.as_mut());
                conditions.into_iter().flatten().for_each(|condition| condition.status = "False".to_owned());
            }
            let situation = if was_well { situation.at_first() } else { situation };
            let status = situation.status();
            for type_ in [condition::READY, condition::AVAILABLE, condition::FAILOVER_READY, condition::CONFIG_APPLIED] {
                prop_assert!(!status.is_true(type_), "{} is True", type_);
            }
        }

        #[test]
        fn what_was_said_is_not_said_again(situation in situations()) {
            let mut situation = situation;
            let first = situation.status();
            situation.broker.status = Some(serde_json::from_value(serde_json::to_value(&first).unwrap()).unwrap());
            prop_assert_eq!(situation.status(), first);
        }
    }
}
