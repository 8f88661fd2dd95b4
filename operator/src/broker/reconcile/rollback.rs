//! Goes on with the trial of the last applied edit while the resource is invalid, so that a failed roll still goes back. No roll goes
//! forward meanwhile.

use std::sync::Arc;

use super::{Abort, Steps, carry_out};
use crate::{
    broker::{
        observe::Observed,
        status::{self, Outcome},
        validate::{permit, validate},
    },
    controller::Context,
    kubernetes::event::Event,
    resources::MqttBroker,
};

/// Returns whether the spec on trial was applied, which includes the budgets and the users. The status is about the resource, so a failure
/// becomes an Event.
pub(super) async fn follow_trial(
    broker: &MqttBroker,
    outcome: &Outcome,
    observed: &mut Observed,
    context: &Context,
) -> bool {
    let Outcome::Invalid(_) = outcome else { return false };
    let Some(mut earlier) = on_trial(broker, observed) else { return false };
    // A rollback takes its cause from the status. That of a paused resource says what is wrong with the pods, and nothing of the spec.
    earlier.status = Some(status::status_of(&earlier, observed, &Outcome::Paused, &context.settings, observed.at));
    let earlier = Arc::new(earlier);
    let Ok(valid) = validate(&earlier).and_then(|valid| permit(&valid, &context.settings).map(|()| valid)) else {
        return false;
    };
    // What is found out here is about an earlier spec, and must not reach the status. The invalid one may have named other Secrets.
    let mut own = Observed { missing_secrets: Vec::new(), ..observed.clone() };
    match carry_out(valid, &earlier, Steps::OnlyBack, &mut own, context).await {
        Ok(_) => {
            observed.users_wait = own.users_wait;
            return true;
        }
        Err(Abort::Failed(error)) if !error.is_conflict() => {
            context.record(broker, Event::warning(error.reason(), error.to_string())).await;
        }
        Err(_) => {}
    }
    false
}

/// The resource with the spec that is on trial.
fn on_trial(broker: &MqttBroker, observed: &Observed) -> Option<MqttBroker> {
    let record = observed.record()?;
    let trial = record.trial.filter(|_| broker.metadata.uid.as_ref() == Some(&record.resource))?;
    Some(MqttBroker { spec: serde_json::from_value(trial.spec?).ok()?, ..broker.clone() })
}
