//! `GET /api/v1/quotas`.

use axum::Json;
use axum::extract::State;
use mqtt_admin_api::quotas::{Quota, QuotaList};
use mqtt_shard::space::quota::QuotaOutlook;

use crate::cluster::has_contact;
use crate::{Answer, SharedState, unavailable};

pub(super) async fn list(State(shared): SharedState) -> Answer<QuotaList> {
    let status = shared.node.cluster.status.borrow();
    if !has_contact(&status) {
        let what = "the quotas are unknown: this node has no contact with a majority; see `mqtt-broker ctl status`";
        return Err(unavailable(what));
    }
    Ok(Json(QuotaList { quotas: status.quotas.iter().map(shown).collect() }))
}

fn shown(quota: &QuotaOutlook) -> Quota {
    let QuotaOutlook { ref name, bytes_max, used_bytes, percent, dropped_messages, refused_messages, is_losing } =
        *quota;
    let (name, fill_percent, losing) = (name.to_string(), percent, is_losing);
    Quota { name, bytes_max, used_bytes, fill_percent, dropped_messages, refused_messages, losing }
}
