//! Changes of an object's owner, which the API server may refuse where it accepts the rest of a write.
//!
//! With the admission plugin OwnerReferencesPermissionEnforcement, only who may delete an object may change its owners. Brokers and
//! users work without that change, so the rest is written, and a Warning says what to grant.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use kube::Resource;
use tokio::time::Instant;

use super::ApplyError;
use crate::{broker::validate::ValidBroker, kubernetes::event::Event, mutex::lock};

/// After a refusal, no owner of that kind is changed for so long: thousands of users would be refused one by one.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// The objects of one kind and namespace that belong to an MqttBroker or to its users.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owned {
    /// The uid of the MqttBroker.
    broker: String,
    namespace: String,
    kind: String,
}

/// When a change of the owner was last refused.
#[derive(Debug, Default)]
pub(crate) struct OwnerRefusals(Mutex<BTreeMap<Owned, Instant>>);

impl Owned {
    pub(crate) fn of<K: Resource<DynamicType = ()>>(broker: &ValidBroker, namespace: &str) -> Self {
        Self { broker: broker.uid.clone(), namespace: namespace.to_owned(), kind: K::kind(&()).into_owned() }
    }
}

impl OwnerRefusals {
    /// Writes an object with another owner, or else with the one that it has.
    pub(crate) async fn write<T>(
        &self,
        owned: Owned,
        with_new_owner: impl Future<Output = Result<T, ApplyError>>,
        with_present_owner: impl Future<Output = Result<T, ApplyError>>,
    ) -> Result<T, ApplyError> {
        if self.is_refused(&owned) {
            return with_present_owner.await;
        }
        match with_new_owner.await {
            Err(error) if error.code() == Some(403) => {
                // If this fails too, the owner was not the reason.
                let written = with_present_owner.await?;
                tracing::warn!(%error, "the owner cannot be changed; going on without that");
                self.recent().insert(owned, Instant::now());
                Ok(written)
            }
            written => written,
        }
    }

    /// Whether such a change was refused a moment ago.
    pub(crate) fn is_refused(&self, owned: &Owned) -> bool {
        self.recent().contains_key(owned)
    }

    /// What to tell of the refusals that concern the MqttBroker with this uid.
    pub(crate) fn warning(&self, broker: &str) -> Option<Event> {
        let recent = self.recent();
        let kinds: BTreeSet<&str> =
            recent.keys().filter(|owned| owned.broker == broker).map(|owned| owned.kind.as_str()).collect();
        let kinds = Vec::from_iter(kinds).join(", ");
        let note = format!(
            "the API server refuses to change ownerReferences ({kinds}), so the deletion of this resource or of an MqttUser may leave \
             objects behind, or take those that persistence.deletionPolicy retains: grant the operator the verb delete on these kinds"
        );
        (!kinds.is_empty()).then(|| Event::warning("OwnerRefused", note))
    }

    fn recent(&self) -> MutexGuard<'_, BTreeMap<Owned, Instant>> {
        let mut refusals = lock(&self.0);
        refusals.retain(|_, refused| refused.elapsed() < RETRY_INTERVAL);
        refusals
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use kube::core::Status;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_refused_owner_is_told_and_tried_again_later_and_another_refusal_is_an_error() {
        let refusals = OwnerRefusals::default();
        let owned = || Owned { broker: "uid".to_owned(), namespace: "ns".to_owned(), kind: "Secret".to_owned() };
        let refused = |code| {
            let source = Box::new(kube::Error::Api(Status::failure("no", "Forbidden").with_code(code).boxed()));
            ready(Err(ApplyError::Api { kind: "Secret".to_owned(), name: "a".to_owned(), source }))
        };
        let (new, present) = (|| ready(Ok("new")), || ready(Ok("present")));
        assert!(refusals.write(owned(), refused(403), refused(403)).await.is_err());
        assert!(refusals.write(owned(), refused(500), present()).await.is_err());
        assert_eq!(refusals.warning("uid"), None);

        assert_eq!(refusals.write(owned(), refused(403), present()).await.unwrap(), "present");
        assert!(refusals.warning("uid").unwrap().note.contains("(Secret)") && refusals.warning("other").is_none());
        assert_eq!(refusals.write(owned(), new(), present()).await.unwrap(), "present");
        tokio::time::advance(RETRY_INTERVAL).await;
        assert_eq!(refusals.write(owned(), new(), present()).await.unwrap(), "new");
        assert_eq!(refusals.warning("uid"), None);
    }
}
