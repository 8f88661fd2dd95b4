//! What a confinement leaves of a queue. Its name is always inside, since it begins with its namespace. Pure.

use mqtt_admin_api::message_queues::{Declaration, MessageQueue, ReceiptsDeclaration};
use mqtt_model::filters::overlaps;

use super::judge::{groups, suspension};
use crate::{
    confinement::{Confinement, NARROWED, OUTSIDE},
    kubernetes::verdict::Verdict,
    resources::MqttQueueSpec,
};

/// The most filters that the brokers take for a queue.
const FILTERS_MAX: usize = 16;

/// The declaration with the filters that are inside. A group outside stays if the queue has it already, so that its backlog does.
pub(super) fn confine(
    confinement: &Confinement<'_>,
    wanted: Declaration,
    own: Option<&MessageQueue>,
) -> Result<Declaration, Verdict> {
    let is_held = |name: &str| own.is_some_and(|own| groups(&own.declaration).iter().any(|one| one.name == name));
    let mut names = groups(&wanted).iter().map(|group| &group.name).enumerate();
    if let Some((index, name)) = names.find(|(_, name)| !confinement.has_group(name) && !is_held(name)) {
        let (why, namespace) = (confinement.excludes_name(name), &confinement.spec.name);
        return Err(Verdict::no(
            OUTSIDE,
            format!("groups[{index}].name: {why}: choose one such as \"{namespace}.{name}\""),
        ));
    }
    narrowed(confinement, wanted).map_err(|message| Verdict::no(OUTSIDE, message))
}

/// The declaration that stops a queue from storing what is outside, if it stores that.
pub(super) fn correction(confinement: &Confinement<'_>, held: &MessageQueue) -> Option<Declaration> {
    match narrowed(confinement, held.declaration.clone()) {
        Ok(inside) => Some(inside).filter(|inside| *inside != held.declaration),
        Err(_) => suspension(held),
    }
}

/// The verdict of a queue that stores, if that is less than its resource says.
pub(super) fn narrowing(confinement: &Confinement<'_>, spec: &MqttQueueSpec) -> Option<Verdict> {
    let loss = |what: &str, filters: &[String]| {
        let filter = filters.iter().find(|filter| !confinement.has_filter(filter))?;
        let stored = Some(inside(confinement, filters).join(", ")).filter(|stored| !stored.is_empty());
        Some(format!(
            "the queue {what} {}: {}",
            stored.as_deref().unwrap_or("nothing"),
            confinement.exceeded_by(filter)
        ))
    };
    let of_filter = loss("stores only", &spec.filters);
    let of_commands = spec.receipts.as_ref().and_then(|receipts| loss("collects only the receipts of", &receipts.of));
    let of_group = spec.groups.iter().find(|group| !confinement.has_group(&group.name)).map(|group| {
        format!("a group keeps its backlog, but takes no members: {}", confinement.excludes_name(&group.name))
    });
    let losses: Vec<String> = of_filter.into_iter().chain(of_commands).chain(of_group).collect();
    (!losses.is_empty()).then(|| Verdict::yes(NARROWED, losses.join("; ")))
}

/// The part of a declaration that is inside, with only the receipts of the namespace's own clients; or why there is none.
fn narrowed(confinement: &Confinement<'_>, wide: Declaration) -> Result<Declaration, String> {
    let (wide_filters, commands) =
        (wide.filters.as_deref().unwrap_or_default(), wide.receipts.clone().unwrap_or_default());
    let [filters, of, mut latest_only] =
        [wide_filters, &commands.of, &commands.latest_only].map(|wide| inside(confinement, wide));
    latest_only.retain(|latest| of.iter().any(|filter| overlaps(filter, latest)));
    if let Some(first) = wide_filters.first().or(commands.of.first()).filter(|_| filters.is_empty() && of.is_empty()) {
        return Err(format!("no filter is inside: {}: correct it", confinement.exceeded_by(first)));
    }
    let count = filters.len().max(of.len()).max(latest_only.len());
    if count > FILTERS_MAX {
        return Err(format!(
            "the parts inside of the confinement are {count} filters, at most {FILTERS_MAX} are possible: begin each with a prefix"
        ));
    }
    let receipts =
        (!of.is_empty()).then(|| ReceiptsDeclaration { of, latest_only, clients: confinement.client_ids.clone() });
    Ok(Declaration { filters: Some(filters), receipts, ..wide })
}

/// No broker checks what a queue stores, so a part that still reaches outside is left out.
fn inside(confinement: &Confinement<'_>, filters: &[String]) -> Vec<String> {
    confinement.narrow(filters).into_iter().filter(|part| confinement.has_filter(part)).collect()
}
