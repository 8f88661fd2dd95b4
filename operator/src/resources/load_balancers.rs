//! The time that load balancers get to follow the pods. They learn of a new pod, and of one that ends, later than Services do.

use super::{MqttBrokerSpec, ServiceType};

const MIN_READY_SECONDS_DEFAULT: i32 = 30;
const PRE_STOP_SECONDS_DEFAULT: i32 = 10;

impl MqttBrokerSpec {
    /// How long a pod must have been ready before another one is replaced.
    pub(crate) fn seconds_until_available(&self) -> i32 {
        self.min_ready_seconds.unwrap_or(if self.has_load_balancer() { MIN_READY_SECONDS_DEFAULT } else { 0 })
    }

    /// How long the broker of a deleted pod still accepts clients.
    pub(crate) fn seconds_before_drain(&self) -> i32 {
        self.pre_stop_seconds.unwrap_or(if self.has_load_balancer() { PRE_STOP_SECONDS_DEFAULT } else { 0 })
    }

    fn has_load_balancer(&self) -> bool {
        let mut services = self.listeners.iter().map(|listener| listener.service.as_ref().unwrap_or(&self.service));
        services.any(|service| service.type_ == ServiceType::LoadBalancer)
    }
}
