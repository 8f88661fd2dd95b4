//! Leader election with a Lease: one of several operators reconciles, and another takes over when it fails.
//!
//! A lease has expired when *this* operator has seen no change for its duration; the clock of its holder does not
//! matter. Every write contains the version that was read, so only one of two candidates succeeds. It is written here
//! because a leader must release its lease when it stops, so that another takes over at once. Deliberately absent:
//! fencing; a leader that cannot renew its lease stops before another may start.

use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use jiff::Timestamp;
use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
};
use kube::{Api, Client, api::PostParams};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout},
};

use crate::{kubernetes::api_error, mutex::lock};

/// How long a lease is valid after its renewal.
const LEASE_DURATION: Duration = Duration::from_secs(15);
/// A leader that cannot renew its lease for this long stops, before another may take over.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// Interval at which the leader renews its lease.
const RENEW_INTERVAL: Duration = Duration::from_secs(2);
/// Wait after a renewal has failed.
const RENEW_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A request without an answer is given up after this time, so that another one fits before the deadline.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval at which the other candidates check the lease.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// What to do with the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// It does not exist: create it.
    Create,
    /// It belongs to this candidate or to none, or has expired: write this candidate's name.
    Take,
    /// It belongs to another candidate.
    Wait,
}

/// The last version of the lease that was seen, and when it was first seen.
#[derive(Clone, Debug, Default)]
struct Sight {
    lease: Option<Lease>,
    unchanged_since: Option<Instant>,
    /// This candidate has written that version, so it need not be read before the renewal.
    written: bool,
}

/// A candidate for the leadership.
pub struct Candidate {
    api: Api<Lease>,
    name: String,
    identity: String,
    /// When this candidate sent its last successful write. Others count the lease's duration from a later moment.
    renewed: Mutex<Instant>,
}

impl Candidate {
    /// A candidate with a name of its own among those for a lease. Operators that look after different namespaces have different leases.
    pub fn new(client: Client, namespace: &str, lease: String, identity: String) -> Self {
        Self { api: Api::namespaced(client, namespace), name: lease, identity, renewed: Mutex::new(Instant::now()) }
    }

    /// Waits until this candidate leads; returns false if `stop` came first.
    pub async fn lead(&self, stop: &mut watch::Receiver<bool>) -> bool {
        let campaign = async {
            let mut sight = Sight::default();
            loop {
                match in_time(self.try_once(&mut sight)).await {
                    Ok(true) => return,
                    Ok(false) => {}
                    Err(error) => tracing::warn!(error, "cannot get the lease"),
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => false,
            () = campaign => true,
        }
    }

    /// Renews the lease until it is lost. Drop the future to stop leading.
    pub async fn keep(&self) {
        let mut sight = Sight::default();
        let mut wait = RENEW_INTERVAL;
        loop {
            let deadline = *self.renewed() + RENEW_DEADLINE;
            let renewal = async {
                sleep(wait).await;
                in_time(self.try_once(&mut sight)).await
            };
            let renewed = tokio::select! {
                biased;
                () = sleep_until(deadline) => return tracing::error!("could not renew the lease in time"),
                renewed = renewal => renewed,
            };
            wait = match renewed {
                Ok(true) => RENEW_INTERVAL,
                Ok(false) => return tracing::error!("another operator has taken the lease"),
                Err(error) => {
                    tracing::warn!(error, "cannot renew the lease; trying again");
                    RENEW_RETRY_INTERVAL
                }
            };
        }
    }

    /// Releases the lease, so that another candidate can take it at once.
    pub async fn release(&self) {
        let released = async {
            let Some(mut lease) = self.api.get_opt(&self.name).await? else {
                return Ok(());
            };
            if holder(&lease) != Some(self.identity.as_str()) {
                return Ok(());
            }
            lease.spec.get_or_insert_default().holder_identity = None;
            self.api.replace(&self.name, &PostParams::default(), &lease).await.map(|_| ())
        };
        match in_time(released).await {
            Ok(()) => tracing::info!("lease released"),
            Err(error) => tracing::warn!(error, "could not release the lease; it will expire"),
        }
    }

    /// Takes the lease from its holder, and waits until that has had time to notice. Nobody else leads until it expires.
    pub(crate) async fn seize(&self) -> Result<(), String> {
        let lease = in_time(self.api.get_opt(&self.name)).await?;
        let was_foreign = lease.as_ref().and_then(holder).is_some_and(|holder| holder != self.identity);
        let step = if lease.is_some() { Step::Take } else { Step::Create };
        if !in_time(self.write(step, &mut Sight { lease, ..Sight::default() })).await? {
            return Err("the lease has changed meanwhile".to_owned());
        }
        if was_foreign {
            sleep(RENEW_INTERVAL + RENEW_RETRY_INTERVAL).await;
        }
        Ok(())
    }

    fn renewed(&self) -> MutexGuard<'_, Instant> {
        lock(&self.renewed)
    }

    /// Takes or renews the lease if possible; returns whether this candidate holds it.
    async fn try_once(&self, sight: &mut Sight) -> Result<bool, kube::Error> {
        if sight.written {
            // Another candidate's write makes this one fail; then read the lease again.
            sight.written = false;
            if self.write(Step::Take, sight).await? {
                return Ok(true);
            }
        }
        let lease = self.api.get_opt(&self.name).await?;
        let now = Instant::now();
        if sight.unchanged_since.is_none() || version(&sight.lease) != version(&lease) {
            *sight = Sight { lease, unchanged_since: Some(now), written: false };
        }
        let unchanged_for = sight.unchanged_since.map_or(Duration::ZERO, |since| now - since);
        match decide(sight.lease.as_ref(), &self.identity, unchanged_for) {
            Step::Wait => Ok(false),
            step => self.write(step, sight).await,
        }
    }

    /// Writes this candidate's name; false if another candidate has written meanwhile.
    async fn write(&self, step: Step, sight: &mut Sight) -> Result<bool, kube::Error> {
        let signed = self.signed(sight.lease.clone());
        let sent = Instant::now();
        let written = match step {
            Step::Create => self.api.create(&PostParams::default(), &signed).await,
            _ => self.api.replace(&self.name, &PostParams::default(), &signed).await,
        };
        match written {
            Ok(lease) => {
                *self.renewed() = sent;
                *sight = Sight { lease: Some(lease), unchanged_since: Some(Instant::now()), written: true };
                Ok(true)
            }
            Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// The lease with this candidate's name.
    fn signed(&self, present: Option<Lease>) -> Lease {
        let now = MicroTime(Timestamp::now());
        let mut lease = present.unwrap_or_else(|| Lease {
            metadata: ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() },
            ..Lease::default()
        });
        let renewal = holder(&lease) == Some(self.identity.as_str());
        let spec: &mut LeaseSpec = lease.spec.get_or_insert_default();
        if !renewal {
            spec.holder_identity = Some(self.identity.clone());
            spec.acquire_time = Some(now.clone());
            spec.lease_transitions = Some(spec.lease_transitions.unwrap_or(0).saturating_add(1));
        }
        spec.lease_duration_seconds = i32::try_from(LEASE_DURATION.as_secs()).ok();
        spec.renew_time = Some(now);
        lease
    }
}

/// The answer to a request, or in words why there is none.
async fn in_time<T>(request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, String> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(answer) => answer.map_err(|error| api_error::in_words(&error)),
        Err(_) => Err(format!("the API server has not answered within {REQUEST_TIMEOUT:?}")),
    }
}

fn decide(lease: Option<&Lease>, identity: &str, unchanged_for: Duration) -> Step {
    let Some(lease) = lease else {
        return Step::Create;
    };
    match holder(lease) {
        Some(holder) if holder != identity && unchanged_for < duration(lease) => Step::Wait,
        _ => Step::Take,
    }
}

fn holder(lease: &Lease) -> Option<&str> {
    lease.spec.as_ref()?.holder_identity.as_deref().filter(|holder| !holder.is_empty())
}

fn duration(lease: &Lease) -> Duration {
    let seconds = lease
        .spec
        .as_ref()
        .and_then(|spec| spec.lease_duration_seconds)
        .and_then(|seconds| u64::try_from(seconds).ok());
    seconds.map_or(LEASE_DURATION, Duration::from_secs)
}

fn version(lease: &Option<Lease>) -> Option<&str> {
    lease.as_ref()?.metadata.resource_version.as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{ApiServer, Fault};

    fn held_by(holder: Option<&str>) -> Lease {
        Lease {
            spec: Some(LeaseSpec {
                holder_identity: holder.map(str::to_owned),
                lease_duration_seconds: Some(15),
                ..LeaseSpec::default()
            }),
            ..Lease::default()
        }
    }

    #[test]
    fn a_lease_is_taken_only_when_it_is_ours_or_nobodys() {
        let fresh = Duration::from_secs(14);
        let stale = Duration::from_secs(15);
        assert_eq!(decide(None, "a", fresh), Step::Create);
        assert_eq!(decide(Some(&held_by(Some("a"))), "a", fresh), Step::Take);
        assert_eq!(decide(Some(&held_by(None)), "a", fresh), Step::Take);
        assert_eq!(decide(Some(&held_by(Some(""))), "a", fresh), Step::Take);
        assert_eq!(decide(Some(&held_by(Some("b"))), "a", fresh), Step::Wait);
        assert_eq!(decide(Some(&held_by(Some("b"))), "a", stale), Step::Take);
    }

    /// How long the second of two candidates waits after the leader has stopped.
    async fn wait_for_a_successor(released: bool) -> Duration {
        let (_, client) = ApiServer::start();
        let candidate = |name: &str| Candidate::new(client.clone(), "ns", "operator".to_owned(), name.to_owned());
        let (first, second) = (candidate("first"), candidate("second"));
        let (_stop, mut stopping) = watch::channel(false);
        assert!(first.lead(&mut stopping).await);
        let mut stops = stopping.clone();
        let successor = tokio::spawn(async move { second.lead(&mut stops).await });
        // Long enough for the lease to expire without renewals.
        assert!(tokio::time::timeout(4 * LEASE_DURATION, first.keep()).await.is_err(), "it was lost");
        assert!(!successor.is_finished(), "two lead");
        if released {
            first.release().await;
        }
        let gone = Instant::now();
        assert!(successor.await.unwrap());
        gone.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_outlives_a_short_outage_at_any_moment_and_stops_in_a_long_one_before_another_may_lead() {
        for fault in [Fault::Refused, Fault::AnswerLost] {
            for begin_ms in (0..6_000).step_by(250) {
                for (length_ms, is_kept) in [(1_500, true), (6_500, true), (60_000, false)] {
                    let (server, client) = ApiServer::start();
                    let leader = Candidate::new(client, "ns", "operator".to_owned(), "first".to_owned());
                    let (_stop, mut stopping) = watch::channel(false);
                    assert!(leader.lead(&mut stopping).await);
                    let begin = Instant::now() + Duration::from_millis(begin_ms);
                    let outage = begin..begin + Duration::from_millis(length_ms);
                    server.fail_when(move || outage.contains(&Instant::now()).then_some(fault));
                    let kept = timeout(2 * LEASE_DURATION, leader.keep()).await.is_err();
                    assert_eq!(kept, is_kept, "{fault:?} for {length_ms} ms after {begin_ms} ms");
                    assert!(kept || begin.elapsed() <= RENEW_DEADLINE, "{:?}", begin.elapsed());
                }
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_api_server_that_never_answers_holds_up_no_stop() {
        let (service, _unanswered) =
            tower_test::mock::pair::<http::Request<kube::client::Body>, http::Response<kube::client::Body>>();
        let candidate = Candidate::new(Client::new(service, "ns"), "ns", "operator".to_owned(), "first".to_owned());
        let (stop, mut stopping) = watch::channel(false);
        let stops = async {
            sleep(RETRY_INTERVAL).await;
            stop.send_replace(true);
        };
        let began = Instant::now();
        assert!(!tokio::join!(candidate.lead(&mut stopping), stops).0);
        candidate.release().await;
        assert_eq!(began.elapsed(), RETRY_INTERVAL + REQUEST_TIMEOUT);
    }

    #[tokio::test(start_paused = true)]
    async fn operators_with_leases_of_their_own_lead_side_by_side() {
        let (_, client) = ApiServer::start();
        let (_stop, mut stopping) = watch::channel(false);
        for release in ["one", "two"] {
            let candidate = Candidate::new(client.clone(), "ns", release.to_owned(), format!("{release}-pod"));
            let leads = tokio::time::timeout(RETRY_INTERVAL, candidate.lead(&mut stopping)).await;
            assert_eq!(leads, Ok(true), "{release} waits for the other");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_released_lease_is_taken_at_the_next_look_and_another_when_it_has_run_out() {
        assert!(wait_for_a_successor(true).await <= RETRY_INTERVAL);
        let waited = wait_for_a_successor(false).await;
        let (least, most) = (LEASE_DURATION - RENEW_INTERVAL, LEASE_DURATION + 2 * RETRY_INTERVAL);
        assert!((least..=most).contains(&waited), "{waited:?}");
    }
}
