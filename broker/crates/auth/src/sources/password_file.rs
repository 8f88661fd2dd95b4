//! The password file as a source. Its hashes come with the attempt, since they change with the policy.

use futures_util::future::LocalBoxFuture;

use super::{Attempt, Gate, LoginReply, Purpose, Role, Source};
use crate::checking::Task;
use crate::{Login, UNKNOWN_USER, WRONG_PASSWORD};

pub(super) struct PasswordFile;

impl Source for PasswordFile {
    fn role(&self) -> Role {
        Role { logins: true, topics: false, is_remote: false }
    }

    fn log_in<'a>(&'a self, attempt: &'a Attempt, _: &'a Gate) -> LocalBoxFuture<'a, LoginReply> {
        Box::pin(async {
            let Purpose::Password(proofs @ crate::Proofs { own: Some(_), .. }) = &attempt.purpose else {
                return LoginReply::Unknown(UNKNOWN_USER);
            };
            match attempt.find_hash(proofs.clone(), Task::FileHash).await {
                Some(Some(hash)) => {
                    LoginReply::Accepted(Box::new(Login::of_password(attempt.subject.username().into(), Some(hash))))
                }
                Some(None) => LoginReply::Denied(WRONG_PASSWORD),
                None => LoginReply::Busy,
            }
        })
    }
}
