//! How long an `MqttBroker` waits for its next reconcile if no watch reports a change. Pure.

use std::time::Duration;

use crate::{
    broker::{
        observe::Observed,
        resize::Resize,
        status::{self, Outcome},
    },
    resources::{MqttBroker, MqttBrokerStatus, condition},
};

/// Wait until the next reconcile while waiting for something that no watch reports.
pub(super) const WAITING_INTERVAL: Duration = Duration::from_secs(1);
/// Wait after the API server has refused a change, such as increasing a volume that cannot grow.
const REFUSED_INTERVAL: Duration = Duration::from_secs(60);
/// Wait while something is wrong or the cluster is not ready for a failover, although there is nothing to do.
pub(crate) const RECOVERING_INTERVAL: Duration = Duration::from_secs(3);
/// Wait at rest, to update the numbers in the status.
pub(crate) const REST_INTERVAL: Duration = Duration::from_secs(30);

/// The wait after a reconcile that has not failed.
pub(super) fn wait(
    broker: &MqttBroker,
    observed: &Observed,
    outcome: &Outcome,
    status: &MqttBrokerStatus,
    is_rebalancing: bool,
) -> Duration {
    if broker.spec.replicas == 0 && observed.pods.is_empty() {
        REST_INTERVAL
    } else if observed.users_wait && !status::is_hindered(status) {
        WAITING_INTERVAL
    } else if observed.since.has_fault() || is_rebalancing || observed.users_wait {
        interval(outcome, status).min(RECOVERING_INTERVAL)
    } else if only_waits_for_refused_growth(observed, outcome, status) {
        REFUSED_INTERVAL
    } else {
        interval(outcome, status)
    }
}

fn only_waits_for_refused_growth(observed: &Observed, outcome: &Outcome, status: &MqttBrokerStatus) -> bool {
    observed.resizes.iter().any(|resize| matches!(resize, Resize::Failed(_)))
        && matches!(outcome, Outcome::Applied { plan, step_failure: None, .. } if plan.waiting.is_none())
        && status.is_true(condition::CONFIG_APPLIED)
        && (status.is_true(condition::FAILOVER_READY) || status.replicas < 3)
}

fn interval(outcome: &Outcome, status: &MqttBrokerStatus) -> Duration {
    match outcome {
        // A hindered cluster is not polled this often: the cause is known, and a watch or a later reconcile sees its end.
        Outcome::Applied { plan, step_failure, .. }
            if (plan.waiting.is_some() || step_failure.is_some()) && !status::is_hindered(status) =>
        {
            WAITING_INTERVAL
        }
        Outcome::Applied { .. }
            if status.is_true(condition::DEGRADED)
                || !(status.is_true(condition::FAILOVER_READY) && status.is_true(condition::CONFIG_APPLIED)) =>
        {
            RECOVERING_INTERVAL
        }
        // No watch reports that a broker has caught up, which opens the disruption budget.
        Outcome::Invalid(_) | Outcome::TooOld(_)
            if status.ready_replicas > 1 && !status.is_true(condition::FAILOVER_READY) =>
        {
            RECOVERING_INTERVAL
        }
        _ => REST_INTERVAL,
    }
}
