//! The `MqttUser`s of a broker: which of them it knows, their passwords, and what their status says.
//!
//! They are looked after together with their broker, which gets one file with all of them. Deliberately absent: that file
//! (`build::user_files`), and users of a broker that names its own password file.

mod certificates;
mod children;
mod confined;
mod connections;
mod endpoint;
mod generated;
mod hash_queue;
mod hashes;
mod judge;
pub(crate) mod password_hash;
mod password_secrets;
mod room;
mod rotation;
mod service_accounts;
mod tell;
mod wakeups;

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::task::AbortHandle;

use self::hashes::Login;
pub(crate) use self::{
    connections::{Connections, count, write as write_connections},
    endpoint::{Endpoint, Endpoints, ServerCertificate},
    hashes::Hashes,
    judge::{Account, Refusal, admit, is_filter},
    password_secrets::is_name as is_secret_name,
    service_accounts::{ISSUER_KEY, KEYS_KEY, TokenIssuer, look_for_issuer},
    tell::{tell, tell_frozen, tell_orphans},
};
use crate::{
    broker::{
        auth_needs::AuthNeeds, build::stored_rules, listeners::Listeners, observe::Observed, reconcile::Error,
        validate::ValidBroker,
    },
    controller::Context,
    resources::MqttUser,
    users::password_hash::SaltKey,
};

/// How many users are looked after at the same time.
const CONCURRENCY: usize = 16;

/// The most statuses that one reconcile writes, and the most Secrets and Certificates that it only updates: the broker's own next step
/// waits for them. Each write causes another reconcile, which goes on.
const WRITES_MAX: usize = 500;

/// What becomes of each user.
pub(crate) type Verdicts = Vec<(Arc<MqttUser>, Result<Account, Refusal>)>;

/// Counts the writes of a reconcile that could wait for the next one.
#[derive(Default)]
struct WriteBudget(AtomicUsize);

/// A task beside the reconciles, which ends when this is dropped.
struct Task(AbortHandle);

impl WriteBudget {
    fn take(&self) -> bool {
        self.0.fetch_add(1, Ordering::Relaxed) < WRITES_MAX
    }
}

impl Task {
    fn spawn(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(tokio::spawn(work).abort_handle())
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Decides about all users of a broker, and makes passwords for those that name none.
pub(crate) async fn reconcile(
    broker: &ValidBroker,
    observed: &Observed,
    salt_key: &str,
    context: &Context,
) -> Result<Verdicts, Error> {
    let judged = judge::judge(
        broker,
        &context.caches.mqtt_users.of_broker(&broker.names),
        &stored_rules(&observed.users),
        &AuthNeeds::of(observed),
    );
    let budget = &WriteBudget::default();
    let listeners = &Listeners::find(&broker.names, &broker.spec, observed);
    let endpoints = Endpoints { broker, listeners, observed, cluster_domain: &context.settings.cluster_domain };
    let logins = stream::iter(judged).map(|(user, verdict)| async move {
        let login = match verdict {
            Ok(account) => login(&user, &account, endpoints, budget, context).await?.map(|login| (account, login)),
            Err(refusal) => Err(refusal),
        };
        Ok::<_, Error>((user, login))
    });
    let logins = logins.buffered(CONCURRENCY).try_collect().await?;
    Ok(context.hashes.complete(logins, &broker.names, observed, &SaltKey::new(salt_key), context))
}

async fn login(
    user: &MqttUser,
    account: &Account,
    endpoints: Endpoints<'_>,
    budget: &WriteBudget,
    context: &Context,
) -> Result<Result<Login, Refusal>, Error> {
    let Endpoints { broker, observed, .. } = endpoints;
    if user.spec.service_account_ref.is_some() {
        return Ok(match &observed.token_issuer {
            Ok(_) => Ok(Login::WithoutPassword),
            Err(why) => Err(Refusal::keys_missing(why)),
        });
    }
    if let Some(certificate) = &user.spec.certificate {
        let asked = match &certificate.issuer_ref {
            Some(issuer) => certificates::ask_for(user, account, issuer, broker, budget, context).await,
            None => Ok(()),
        };
        return Ok(asked.map(|()| Login::WithoutPassword));
    }
    if let Some(secret) = &user.spec.password {
        return Ok(Ok(Login::Chosen(secret.clone())));
    }
    Ok(generated::password(user, account, endpoints, budget, context).await?.map(Login::Generated))
}
