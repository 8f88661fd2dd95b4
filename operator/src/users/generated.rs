//! The Secrets with the passwords that the operator generates. Each is called like its user, and goes with it unless the user says otherwise.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{Api, ResourceExt, runtime::reflector::ObjectRef};

use super::{
    Account, Endpoints, Refusal, WriteBudget,
    children::{self, BROKER_NAMESPACE_ANNOTATION, Owner},
};
use crate::{
    broker::{
        build::{BINDING_TYPE, binding_data, binding_text},
        peer_pki::new_token,
        reconcile::Error,
        validate::ValidBroker,
        velero,
    },
    controller::Context,
    resources::{MqttUser, SecretDeletionPolicy},
    users::password_hash::Password,
};

/// The password of a user, which is generated if it has none. An API server that does not answer is an error for all: a user that is
/// left out for it would be disconnected.
pub(super) async fn password(
    user: &MqttUser,
    account: &Account,
    endpoints: Endpoints<'_>,
    budget: &WriteBudget,
    context: &Context,
) -> Result<Result<Password, Refusal>, Error> {
    let broker = endpoints.broker;
    let (name, namespace) = (user.name_any(), user.namespace().unwrap_or_default());
    let present = match context.caches.secrets.get(&ObjectRef::new(&name).within(&namespace)) {
        Some(cached) => Some(cached),
        None if velero::is_in_progress(user, (context.now)()) => return Ok(Err(Refusal::restoring(&name))),
        None => {
            let api: Api<Secret> = Api::namespaced(context.client.clone(), &namespace);
            api.get_opt(&name).await.map_err(|error| Error::Observe(Box::new(error)))?.map(Arc::new)
        }
    };
    let present = present.as_deref();
    let is_orphan = match present.map(|secret| (secret, children::owner(secret, user, broker))) {
        None | Some((_, Owner::User)) => false,
        Some((secret, Owner::Nobody)) if was_made_for(secret, user, account, broker) => true,
        Some(_) => return Ok(Err(Refusal::name_taken(&name))),
    };
    let known = present.and_then(|secret| binding_text(secret, "password")).filter(|password| !password.is_empty());
    let password = match known {
        Some(password) => password.to_owned(),
        None => new_token()?,
    };
    let chosen = user.spec.listener.as_deref();
    let Some(endpoint) = endpoints.find(chosen, present.and_then(|secret| binding_text(secret, "host"))) else {
        // Renaming a listener disconnects nobody: the Secret stays as it is.
        let missing = || Refusal::listener_missing(broker, chosen.unwrap_or_default());
        return Ok(known.map(|password| Password::generated(password.as_bytes())).ok_or_else(missing));
    };
    let data = binding_data(endpoint, &account.name, &password);
    let is_outdated =
        present.is_none_or(|secret| secret.data.as_ref() != Some(&data) || !children::has_inherited(secret, broker));
    let stays = user.spec.secret_deletion_policy == Some(SecretDeletionPolicy::Retain);
    let changes_owner =
        if stays { !is_orphan } else { is_orphan && children::may_adopt::<Secret>(user, broker, context) };
    let is_due = is_outdated || changes_owner;
    if known.is_none() || is_due && budget.take() {
        let written = match stays {
            true => children::write_to_stay(binding(data), present, user, broker, context).await,
            false => children::write(binding(data), present, user, broker, context).await,
        };
        match written {
            Ok(()) => {}
            // Nobody knows the password yet. A quota, or a namespace that ends, is no reason to stop the broker or its other users.
            Err(error) if known.is_none() => return Ok(Err(Refusal::not_written(&error))),
            Err(error) => tracing::warn!(namespace, %error, "the Secret of a user can't be brought up to date"),
        }
    }
    Ok(Ok(Password::generated(password.as_bytes())))
}

/// Whether a Secret without an owner holds the password of this user at this broker. The name of a broker's first user is that of no
/// other, so its Secret never does. A restore may have moved user and broker to another namespace, but only together.
fn was_made_for(secret: &Secret, user: &MqttUser, account: &Account, broker: &ValidBroker) -> bool {
    let of_broker = Some(broker.names.namespace.as_str());
    // A Secret of release 0.5 has no annotation, and always the host of a Service.
    let of_host = || binding_text(secret, "host")?.split('.').nth(1);
    let of_secret = secret.annotations().get(BROKER_NAMESPACE_ANNOTATION).map(String::as_str).or_else(of_host);
    secret.type_.as_deref() == Some(BINDING_TYPE)
        && binding_text(secret, "username") == Some(account.name.as_str())
        && (user.metadata.namespace.as_deref() == of_broker || of_secret == of_broker)
}

fn binding(data: BTreeMap<String, ByteString>) -> Secret {
    Secret { type_: Some(BINDING_TYPE.to_owned()), data: Some(data), ..Secret::default() }
}
