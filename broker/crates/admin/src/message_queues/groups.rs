//! What waits in message queues for the members of shared subscriptions.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use mqtt_admin_api::subscriptions::Group;
use mqtt_model::filters::overlaps;
use mqtt_model::protocol::parse_filter;
use mqtt_shard::message_queue::{DEAD_LETTER_PREFIX, Declaration, DeclaredQueue};

use super::access::Access;
use super::description::group_backlog;
use crate::Shared;

/// Names the queues that each group reads, and adds its backlog in them. The sum is unknown unless all have answered.
pub(crate) async fn add_backlogs(shared: &Shared, groups: &mut [Group]) {
    let is_serving = shared.node.cluster.status.borrow().serving;
    let access = if is_serving && !groups.is_empty() { Access::open(shared).await.ok() } else { None };
    let Some(access) = access else { return groups.iter_mut().for_each(|group| group.queued_messages = None) };
    let names = BTreeSet::from_iter(groups.iter().filter_map(|group| parse_filter(&group.group)?.share));
    let has_one = |queue: &&DeclaredQueue| queue.declaration.groups.iter().any(|group| names.contains(&*group.name));
    let queues = Vec::from_iter(access.catalog.queues.values().map(|queue| &**queue).filter(has_one));
    let statuses = join_all(Vec::from_iter(queues.iter().map(|queue| access.statuses(queue)))).await;
    for Group { group, queued_messages, queues: read, .. } in groups {
        let Some((name, filter)) = parse_filter(group).and_then(|parsed| Some((parsed.share?, parsed.filter))) else {
            continue;
        };
        let all = queues.iter().zip(&statuses);
        for (queue, partitions) in all.filter(|(queue, _)| is_read(&queue.declaration, name, filter)) {
            let backlog = partitions.as_ref().ok().and_then(|partitions| group_backlog(partitions, name));
            *queued_messages = queued_messages.zip(backlog).map(|(sum, backlog)| sum + backlog);
            read.push(queue.declaration.name.to_string());
        }
    }
}

/// Whether the members of `$share/GROUP/FILTER` get messages of a queue.
fn is_read(declaration: &Declaration, group: &str, filter: &str) -> bool {
    let is_stored = match declaration.dead_letters {
        true => filter.starts_with(DEAD_LETTER_PREFIX),
        false => declaration.stored_filters().iter().any(|stored| overlaps(filter, stored)),
    };
    is_stored && declaration.group(group).is_some()
}

#[test]
fn a_group_reads_the_receipts_of_its_queue_and_not_their_commands() {
    use mqtt_shard::message_queue::{GroupDeclaration, ReceiptsDeclaration};

    let receipts = Some(ReceiptsDeclaration { of: vec!["cmd/#".into()], ..ReceiptsDeclaration::default() });
    let groups = vec![GroupDeclaration::named("billing")];
    let queue = Declaration { receipts, groups, ..Declaration::named("receipts") };
    assert!(is_read(&queue, "billing", "$SYS/receipts/#"));
    assert!(!is_read(&queue, "billing", "cmd/#") && !is_read(&queue, "other", "$SYS/receipts/#"));
}
