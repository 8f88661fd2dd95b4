//! What a confinement leaves of a queue. Its name is always inside, since it begins with its namespace. Pure.

use mqtt_admin_api::message_queues::{Declaration, MessageQueue};

use super::judge::{groups, suspension};
use crate::{
    confinement::{Confinement, NARROWED, OUTSIDE},
    kubernetes::readiness::Verdict,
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
    match (inside(confinement, filters(&wanted)), filters(&wanted).first()) {
        (inside, Some(first)) if inside.is_empty() => {
            Err(Verdict::no(OUTSIDE, format!("no filter is inside: {}: correct it", confinement.exceeded_by(first))))
        }
        (inside, _) if inside.len() > FILTERS_MAX => {
            let count = inside.len();
            let message = format!(
                "the parts inside of the confinement are {count} filters, at most {FILTERS_MAX} are possible: begin each with a prefix"
            );
            Err(Verdict::no(OUTSIDE, message))
        }
        (inside, _) => Ok(Declaration { filters: Some(inside), ..wanted }),
    }
}

/// The declaration that stops a queue from storing what is outside, if it stores that.
pub(super) fn correction(confinement: &Confinement<'_>, held: &MessageQueue) -> Option<Declaration> {
    let present = filters(&held.declaration);
    if present.iter().all(|filter| confinement.has_filter(filter)) {
        return None;
    }
    match inside(confinement, present) {
        inside if inside.is_empty() || inside.len() > FILTERS_MAX => suspension(held),
        inside => Some(Declaration { filters: Some(inside), ..held.declaration.clone() }),
    }
}

/// The verdict of a queue that stores, if that is less than its resource says.
pub(super) fn narrowing(confinement: &Confinement<'_>, spec: &MqttQueueSpec) -> Option<Verdict> {
    let of_filter = spec.filters.iter().find(|filter| !confinement.has_filter(filter)).map(|filter| {
        let stored = inside(confinement, &spec.filters).join(", ");
        format!("the queue stores only {stored}: {}", confinement.exceeded_by(filter))
    });
    let of_group = spec.groups.iter().find(|group| !confinement.has_group(&group.name)).map(|group| {
        format!("a group keeps its backlog, but takes no members: {}", confinement.excludes_name(&group.name))
    });
    let losses: Vec<String> = of_filter.into_iter().chain(of_group).collect();
    (!losses.is_empty()).then(|| Verdict::yes(NARROWED, losses.join("; ")))
}

/// No broker checks what a queue stores, so a part that still reaches outside is left out.
fn inside(confinement: &Confinement<'_>, filters: &[String]) -> Vec<String> {
    confinement.narrow(filters).into_iter().filter(|part| confinement.has_filter(part)).collect()
}

fn filters(declaration: &Declaration) -> &[String] {
    declaration.filters.as_deref().unwrap_or_default()
}
