//! Sends users and roles in batches, several at a time, and repeats a batch at the next broker while the cluster does not answer.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use mqtt_admin_api::Request;
use mqtt_admin_api::roles::{RoleBatch, RoleSettings, import_roles};
use mqtt_admin_api::stored_users::{
    BatchResults, Changed, UserBatch, UserQuery, UserSettings, import_stored_users, list_stored_users,
};
use mqtt_shard::users::CHANGES_MAX;
use serde::Serialize;
use tokio::time::Instant;

use crate::admin_client::{AdminClient, is_final};
use crate::backup::bar::Bar;
use crate::flags::UserImport;

/// As many as one broker reads at a time.
const IN_FLIGHT: usize = 3;
const BATCH_BYTES: usize = 512 << 10;
/// Slow items in a batch: a chosen password takes milliseconds to hash, and a new role asks every shard. The bar moves by batches.
const BATCH_SLOW_ITEMS: usize = 50;
/// How long a batch is repeated.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(300);

/// What has become of each item.
type Results = Vec<Changed>;

pub(super) struct Sender<'b> {
    brokers: &'b [AdminClient],
    wanted: &'b UserImport,
    /// The broker that has answered last.
    current: AtomicUsize,
}

impl Sender<'_> {
    /// Fails at once on a wrong address or token, or if stored users are off.
    pub(super) fn open<'b>(brokers: &'b [AdminClient], wanted: &'b UserImport) -> Result<Sender<'b>> {
        brokers[0].ask(list_stored_users(&UserQuery { limit: Some(1), ..UserQuery::default() }))?;
        Ok(Sender { brokers, wanted, current: AtomicUsize::new(0) })
    }

    pub(super) fn roles(&self, roles: &[(usize, RoleSettings)]) -> Result<Results> {
        self.send_all(&split(roles, |_| true), &|batch| {
            Ok(import_roles(&RoleBatch {
                roles: roles[batch].iter().map(|(_, role)| role.clone()).collect(),
                replace: self.wanted.replace,
            }))
        })
    }

    pub(super) fn users(&self, users: &[(usize, UserSettings)]) -> Result<Results> {
        self.send_all(&split(users, |user| user.password.is_some()), &|batch| {
            let users = users[batch].iter().map(|(_, user)| hashed(user.clone())).collect::<Result<_>>()?;
            let &UserImport { replace, restore_deleted, .. } = self.wanted;
            Ok(import_stored_users(&UserBatch { users, replace, restore_deleted }))
        })
    }

    fn send_all(
        &self,
        batches: &[Range<usize>],
        request: &(dyn Fn(Range<usize>) -> Result<Request<BatchResults>> + Sync),
    ) -> Result<Results> {
        let (next, (tell, answers)) = (&AtomicUsize::new(0), mpsc::channel());
        thread::scope(|scope| {
            for tell in std::iter::repeat_n(tell, IN_FLIGHT) {
                thread::Builder::new().spawn_scoped(scope, move || {
                    while let Some(batch) = batches.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let answer = request(batch.clone()).and_then(|request| self.send(&request));
                        let has_failed = answer.is_err();
                        if tell.send((batch.clone(), answer)).is_err() || has_failed {
                            break;
                        }
                    }
                })?;
            }
            let mut results = vec![Changed::default(); batches.last().map_or(0, |last| last.end)];
            let (mut bar, mut done) = (Bar::default(), 0);
            for (batch, answer) in answers {
                let answer = answer?.results;
                ensure!(
                    answer.len() == batch.len(),
                    "the broker has answered for {} of {} items",
                    answer.len(),
                    batch.len()
                );
                done += batch.len() as u64;
                results.splice(batch, answer);
                bar.show(done, results.len() as u64);
            }
            Ok(results)
        })
    }

    #[expect(clippy::disallowed_methods, reason = "this thread has nothing else to do")]
    fn send(&self, request: &Request<BatchResults>) -> Result<BatchResults> {
        let (begun, mut broker) = (Instant::now(), self.current.load(Ordering::Relaxed));
        loop {
            match self.brokers[broker].ask(request.clone()) {
                Err(error) if !is_final(&error) && begun.elapsed() < PATIENCE => {
                    broker = (broker + 1) % self.brokers.len()
                }
                answer => {
                    self.current.store(broker, Ordering::Relaxed);
                    return answer;
                }
            }
            thread::sleep(RETRY_PAUSE);
        }
    }
}

fn split<T: Serialize>(items: &[(usize, T)], is_slow: fn(&T) -> bool) -> Vec<Range<usize>> {
    let (mut batches, mut start, mut bytes, mut slow) = (Vec::new(), 0, 0, 0);
    for (end, (_, item)) in (1..).zip(items) {
        bytes += serde_json::to_vec(item).map_or(0, |json| json.len());
        slow += usize::from(is_slow(item));
        if end - start == CHANGES_MAX || bytes >= BATCH_BYTES || slow == BATCH_SLOW_ITEMS || end == items.len() {
            batches.push(start..end);
            (start, bytes, slow) = (end, 0, 0);
        }
    }
    batches
}

/// A hash counts before a password in the same row.
fn hashed(mut user: UserSettings) -> Result<UserSettings> {
    if let Some(password) = user.password.take().filter(|_| user.password_hash.is_none()) {
        let line = mqtt_auth::hash_password("user", password.as_bytes(), false)?;
        user.password_hash = Some(line.trim_start_matches("user:").trim_end().to_owned());
    }
    Ok(user)
}
