//! Finds out whether clients could log in again, by repeating the last login that a server has accepted.
//!
//! A server that takes connections may still fail every login, and a fleet that stays connected never shows that. Only an administrator
//! or the operator starts a repetition, since it is a login that the user has not made. It counts like any other request, and not as a
//! failed probe, so it lets no later source overrule the server. Its answer admits nobody, and is not cached.

use std::cell::RefCell;
use std::sync::{Arc, Mutex};

use mqtt_runtime::mutex::lock;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Attempt, LoginReply, Purpose};
use crate::limits::SOURCE_REPETITION_PAUSE;
use crate::sources::{Entry, Sources, Subject, executor};
use crate::{PasswordChecker, Proofs};

/// What one source needs for that.
#[derive(Default)]
pub(in crate::sources) struct Repetition {
    accepted: Mutex<Option<Arc<Accepted>>>,
    /// When the last repetition has ended, if it got no answer. It is locked during one, so that there is only one at a time.
    failed_at: tokio::sync::Mutex<Option<Instant>>,
}

struct Accepted {
    subject: Arc<Subject>,
    password: Vec<u8>,
    checker: PasswordChecker,
}

impl Sources {
    /// Repeats the last accepted login at each server and database. Returns the names of those that do not answer it.
    pub async fn repeat_logins(&self) -> Vec<String> {
        let mut started = Vec::new();
        for entry in self.entries.iter().filter(|entry| entry.has_server()).cloned() {
            let (sender, is_answered) = oneshot::channel();
            started.push((entry.settings.name.to_string(), is_answered));
            executor::spawn(async move || {
                let _ = sender.send(entry.repeat_login().await);
            });
        }
        let mut unavailable = Vec::new();
        for (name, is_answered) in started {
            if !is_answered.await.unwrap_or(false) {
                unavailable.push(name);
            }
        }
        unavailable
    }
}

impl Entry {
    pub(super) fn note_acceptance(&self, attempt: &Attempt) {
        let (subject, password, checker) = (attempt.subject.clone(), attempt.password.clone(), attempt.checker.clone());
        *lock(&self.repetition.accepted) = Some(Arc::new(Accepted { subject, password, checker }));
    }

    /// No client may come to show that an outage which a repetition has found goes on, or has ended.
    pub(in crate::sources) async fn repeat_failed_login(&self) {
        let failed_at = *self.repetition.failed_at.lock().await;
        if failed_at.is_some_and(|at| !self.gate.has_answered_since(at)) {
            self.repeat_login().await;
        }
    }

    /// Whether the server answers, or nothing can tell. A refusal is an answer: the password may have changed, or have been valid once.
    async fn repeat_login(&self) -> bool {
        let mut failed_at = self.repetition.failed_at.lock().await;
        let lately = Instant::now().checked_sub(SOURCE_REPETITION_PAUSE);
        if lately.is_some_and(|lately| self.gate.has_answered_since(lately)) {
            return true;
        }
        if failed_at.is_some_and(|at| at.elapsed() < SOURCE_REPETITION_PAUSE) {
            return false;
        }
        let accepted = lock(&self.repetition.accepted).clone();
        let Some(accepted) = accepted else { return true };
        // An attempt ends early once nobody waits for its verdict.
        let (verdict, _waiting) = oneshot::channel();
        let attempt = Attempt {
            subject: accepted.subject.clone(),
            password: accepted.password.clone(),
            purpose: Purpose::Password(Proofs::default()),
            bytes: 0,
            decoys: RefCell::default(),
            is_repeated: true,
            checker: accepted.checker.clone(),
            verdict: RefCell::new(Some(verdict)),
        };
        let reply = self.source.log_in(&attempt, &self.gate).await;
        if matches!(reply, LoginReply::Denied(_) | LoginReply::Unknown(_)) {
            // A server may lock an account after some failed logins.
            lock(&self.repetition.accepted).take_if(|last| Arc::ptr_eq(last, &accepted));
        }
        *failed_at = matches!(reply, LoginReply::Unavailable).then(Instant::now);
        failed_at.is_none()
    }
}

#[cfg(test)]
mod tests;
