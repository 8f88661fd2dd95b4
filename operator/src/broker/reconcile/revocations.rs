//! Keeps the files of users in step with the `MqttUser`s while the spec of their broker does not reach the pods.

use super::Error;
use crate::{
    broker::{
        access,
        apply::Applier,
        build::{UsersInput, user_files, users_sha256},
        cluster_record::ClusterRecord,
        listeners::Listeners,
        mounted::{self, Files},
        names::Names,
        observe::{Observed, look_for_named_secrets, look_for_secrets},
        status::Frozen,
        too_old::TooOld,
        validate::ValidBroker,
    },
    controller::Context,
    kubernetes::event::Event,
    resources::{MqttBroker, MqttBrokerSpec},
    users::{self, Account},
};

/// `written` is the resource's spec, if it can be read. The status is about the resource, so a failure becomes an Event.
pub(super) async fn follow_users(
    broker: &MqttBroker,
    written: Option<&MqttBrokerSpec>,
    observed: &mut Observed,
    context: &Context,
) {
    if TooOld::find(broker, observed).is_some() {
        return users::tell_frozen(&Names::of(broker), Frozen::TooOld, context).await;
    }
    let secret = observed.cluster_record.as_deref().filter(|secret| ClusterRecord::unreadable_keys(secret).is_empty());
    let inputs = secret
        .and_then(ClusterRecord::read)
        .and_then(|record| Some((access::last_applied(broker, written, &record)?, record.salt_key?, record.listeners)));
    let Some((valid, salt_key, listeners)) = inputs else {
        return users::tell_frozen(&Names::of(broker), Frozen::Invalid, context).await;
    };
    // What is found out here is about an earlier spec, and must not reach the status.
    let mut own = observed.clone();
    match Box::pin(write(broker, &valid, (&salt_key, &listeners), &mut own, context)).await {
        Ok(users_wait) => observed.users_wait = users_wait,
        // Its watch brings the next reconcile.
        Err(error) if error.is_conflict() => {}
        Err(error) => context.record(broker, Event::warning(error.reason(), error.to_string())).await,
    }
}

/// Returns whether brokers still have to read of a user.
async fn write(
    broker: &MqttBroker,
    valid: &ValidBroker,
    (salt_key, listeners): (&str, &Listeners),
    observed: &mut Observed,
    context: &Context,
) -> Result<bool, Error> {
    look_for_secrets(observed, valid, &context.client).await.map_err(Error::observe)?;
    look_for_named_secrets(observed, valid, &context.client).await.map(drop).map_err(Error::observe)?;
    users::look_for_issuer(observed, valid, &context.client).await;
    let verdicts = users::reconcile(valid, observed, salt_key, context).await?;
    let accounts: Vec<Account> = verdicts.iter().filter_map(|(_, verdict)| verdict.clone().ok()).collect();

    let password = observed.credentials(&valid.names).user_password;
    let input = UsersInput { broker: valid, listeners, observed, password: password.as_deref(), accounts: &accounts };
    let files = Applier::new(valid, context).put_users(user_files::build(&input), observed).await?;
    let sha256 = users_sha256(&files);
    if let Some(config_map) = &observed.config_map {
        mounted::hurry(&Files { config_map, users_sha256: sha256.clone() }, observed, context).await;
    }
    users::count(&verdicts, valid, observed, context).await;
    Ok(users::tell(&verdicts, broker, observed, &sha256.unwrap_or_default(), context).await)
}
