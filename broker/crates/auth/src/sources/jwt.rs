//! An issuer of signed tokens as a source. Deliberately absent: what makes a token valid (`tokens`).

use std::sync::Arc;

use anyhow::{Result, ensure};
use futures_util::future::LocalBoxFuture;
use tokio::sync::oneshot;

use super::{Attempt, Gate, LoginReply, Role, Source};
use crate::tokens::{self, Refusal};
use crate::{Issuer, KeySource, wall_time};

pub(super) struct Jwt(pub(super) Arc<Issuer>);

impl Source for Jwt {
    fn role(&self) -> Role {
        Role { logins: true, topics: false, is_remote: matches!(self.0.settings.keys, KeySource::Url { .. }) }
    }

    fn log_in<'a>(&'a self, attempt: &'a Attempt, _: &'a Gate) -> LocalBoxFuture<'a, LoginReply> {
        Box::pin(self.decide(attempt))
    }

    fn probe(&self) -> LocalBoxFuture<'_, Result<()>> {
        Box::pin(async {
            ensure!(!self.0.has_failed(), "the keys cannot be fetched from jwks_url; the last ones stay in force");
            Ok(())
        })
    }

    fn reload(&self) -> Result<()> {
        if let Some(keys) = self.0.settings.keys.read()? {
            self.0.set_keys(Arc::new(keys));
        }
        // A key of a kind that cannot be used has withdrawn its predecessor all the same.
        if let KeySource::Pem(path) = &self.0.settings.keys {
            ensure!(!self.0.keys().is_empty(), "{}: {}", path.display(), tokens::NO_PUBLIC_KEY);
        }
        Ok(())
    }
}

impl Jwt {
    async fn decide(&self, attempt: &Attempt) -> LoginReply {
        let is_username = self.0.settings.is_token_in_username;
        let token = if is_username { attempt.subject.username().as_bytes() } else { &attempt.password };
        if token.iter().filter(|byte| **byte == b'.').count() != 2 {
            return LoginReply::Unknown("");
        }
        let verify = || {
            let (issuer, token, subject) = (self.0.clone(), token.to_vec(), attempt.subject.clone());
            let password = String::from_utf8(attempt.password.clone()).ok();
            move || {
                let values = super::Values { password: password.as_deref(), ..super::Values::of(&subject) };
                tokens::login(&issuer, &token, values, wall_time().as_secs())
            }
        };
        let Some(mut result) = attempt.compute(verify()).await else { return LoginReply::Busy };
        let mut has_current_keys = true;
        if let Some(Err(Refusal { missing_key: Some(missing_key), .. })) = result {
            let ((sender, fetched), verify) = (oneshot::channel(), verify());
            let address = attempt.subject.ip().map(crate::checking::client_network);
            missing_key.wait(
                address,
                attempt.bytes,
                Box::new(move |is_current| drop(sender.send((is_current, verify())))),
            );
            let Ok(again) = fetched.await else { return LoginReply::Unavailable };
            (has_current_keys, result) = again;
        }
        match result {
            None => LoginReply::Unknown(""),
            Some(Ok(login)) => LoginReply::Accepted(Box::new(login)),
            Some(Err(Refusal { missing_key: Some(_), .. })) if !has_current_keys => LoginReply::Unavailable,
            Some(Err(Refusal { why, is_signed: true, .. })) => LoginReply::Denied(why),
            Some(Err(Refusal { why, .. })) => LoginReply::Unknown(why),
        }
    }
}
