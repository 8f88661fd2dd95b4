//! The addresses of load balancers, and those that have none yet. Pure.

use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;

/// The host at which clients reach a Service's load balancer, as in a URL.
pub(super) fn host(service: &Service) -> Option<String> {
    let ingress = service.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?.first()?;
    let ip = || ingress.ip.clone().map(|ip| if ip.contains(':') { format!("[{ip}]") } else { ip });
    ingress.hostname.clone().or_else(ip)
}

/// Names the Services whose load balancer has no address.
pub(super) fn pending(services: &[Service]) -> Option<String> {
    let is_balanced =
        |service: &&Service| service.spec.as_ref().and_then(|spec| spec.type_.as_deref()) == Some("LoadBalancer");
    let pending = services.iter().filter(is_balanced).filter(|service| host(service).is_none());
    let names: Vec<String> = pending.map(ResourceExt::name_any).collect();
    (!names.is_empty()).then(|| {
        format!(
            "the load balancer of Service {} has no address, so clients outside can't use it: see `kubectl describe service {}`, \
             or choose another type if Kubernetes has no load balancers here",
            names.join(" and "),
            names.join(" ")
        )
    })
}
