//! The finding about a quota.

use mqtt_admin_api::monitoring::Finding;
use mqtt_admin_api::monitoring::Severity::Warning;
use mqtt_runtime::progress::size;
use mqtt_shard::space::quota::QuotaOutlook;

use crate::monitoring::limits::FILL_WARNING_PERCENT;

/// It is never critical, since only the owner of the quota is concerned.
pub(super) fn finding(quota: &QuotaOutlook) -> Option<Finding> {
    let (kind, state) = match quota.percent {
        100.. => ("quota_full", "is used up, so its publishers are refused (MQTT 5.0) or wait (3.1.1)".to_owned()),
        _ if quota.is_losing => ("quota_full", "has refused messages within the last minute".to_owned()),
        percent @ FILL_WARNING_PERCENT.. => ("quota_filling", format!("is {percent} % full")),
        _ => return None,
    };
    let what =
        format!("Quota {} {state}: {} of {} are stored.", quota.name, size(quota.used_bytes), size(quota.bytes_max));
    let next_step = "Let its subscribers take their queues (`mqtt-broker ctl sessions --sort queued_messages` shows the longest), \
                     delete its sessions or retained messages, or raise its `bytes_max`.";
    Some(Finding::new(kind, Warning, what, next_step))
}
