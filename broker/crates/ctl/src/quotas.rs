//! `mqtt-broker ctl quotas`.

use anyhow::Result;
use mqtt_admin_api::quotas::list_quotas;
use mqtt_runtime::progress::size;

use crate::admin_client::AdminClient;
use crate::flags::CtlArguments;
use crate::output::answer;

pub(crate) fn list(asked: &CtlArguments, broker: &AdminClient) -> Result<String> {
    let all = broker.verbatim(list_quotas())?;
    Ok(answer(asked, &all.json, || {
        table!(&all.quotas, |quota| [
            ("QUOTA", quota.name),
            ("USED", size(quota.used_bytes)),
            ("LIMIT", size(quota.bytes_max)),
            ("FULL", format!("{} %", quota.fill_percent)),
            ("REFUSED", quota.refused_messages),
            ("REFUSING NOW", if quota.losing { "yes" } else { "no" }),
        ])
    }))
}
