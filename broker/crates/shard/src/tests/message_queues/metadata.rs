//! The metadata that members get, and its declaration.

use mqtt_model::protocol::{PropertiesBuilder, PropertyId};

use super::version_5::with_dead_letters;
use super::*;

fn own_properties() -> PropertiesBuilder {
    PropertiesBuilder::new().text(PropertyId::ContentType, "text/plain").user("unit", "kg")
}

#[track_caller]
fn gets(queues: &mut Queues, member: u64, attempt: &str, verdict: Verdict) {
    let (lease, message) = queues.arrive(Destination::LeaseHolder(NODE_A)).remove(0);
    let expected = own_properties().user("queue-message-id", "0000000000000007-0-3").user("queue-stored-at-ms", "500");
    assert_eq!(message.properties, expected.user("queue-publisher", "scale").user("queue-attempt", attempt).raw());
    queues.replicas.restart();
    queues.replicas.now_ms += 100;
    queues.member(member, MemberCommand::Settle(vec![(lease, verdict)]));
    queues.relay();
}

#[test]
fn id_and_time_cannot_be_forged_and_stay_through_dead_lettering_restores_and_a_redrive() {
    let mut queues = Queues::of(&with_dead_letters(GroupDeclaration { metadata: true, ..group("a") })).upgraded();
    queues.publish(0..3, 1);
    queues.change("jobs", Change::Purge(None));
    let properties = own_properties().user("queue-message-id", "forged").user("queue-attempt", "9").into_raw().into();
    queues.replicas.now_ms = 500;
    queues.send([Message::new(MessageFields {
        properties,
        publisher: "scale".into(),
        ..numbered("jobs/a", 3).into_fields()
    })]);
    let origin = queues.read(Start::Offset(0), None)[0].origin();

    let mut queues = queues.restored(0);
    queues.join(0, "$share/a/#", 1);
    assert_eq!(queues.leases().len(), 1);
    queues.member(0, MemberCommand::Suspend { successor: 1, sent: Vec::new() });
    gets(&mut queues, 1, "1", Verdict::Denied);
    gets(&mut queues, 1, "2", Verdict::Failed);
    gets(&mut queues, 1, "3", Verdict::Rejected);
    queues.join(2, "$share/d/$dead/#", 1);
    gets(&mut queues, 2, "1", Verdict::Denied);

    let mut queues = queues.restored(9_000);
    queues.change("failed", Change::Redrive(1));
    queues.relay();
    assert_eq!(queues.read(Start::Offset(0), None)[0].origin(), origin);
    queues.join(1, "$share/a/#", 1);
    gets(&mut queues, 1, "1", Verdict::Done);
}

#[test]
fn a_declaration_keeps_metadata_and_adaptive_prefetch_in_the_log() {
    let adaptive = GroupDeclaration { adaptive_prefetch: true, ..group("a") };
    let both = jobs(&[adaptive, GroupDeclaration { metadata: true, order: Order::None, ..group("b") }]);
    let bytes = postcard::to_stdvec(&both).unwrap();
    assert_eq!(postcard::from_bytes(&bytes), Ok(both));
}
