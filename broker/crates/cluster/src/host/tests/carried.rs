//! Whatever is proposed or sent is cut by its encoded size: entries and frames of commands of every kind, results, deliveries.

use std::sync::Arc;

use bytes::Bytes;
use mqtt_model::encoding::encoded_bytes;
use mqtt_model::identity::{ConnectionId, Incarnation, NodeId, NodeIncarnation, Principal, ShardId};
use mqtt_model::message::{Message, MessageFields, QoS, Subscription, SubscriptionOptions};
use mqtt_shard::bus::{Recipient, RouteOwner};
use mqtt_shard::limits::*;
use mqtt_shard::{
    Ack, Close, CloseCause, Command, Delivery, Destination, Fanout, NewOwner, Open, Outcome, Owner, PublishOnce,
    QueuePolicy, Redistribute, Refusal, Relayed, RetainedPosition, Sender, Shard, Will,
};
use proptest::collection::vec;
use proptest::prelude::*;
use tokio::time::Instant;

use crate::host::frames::{SessionPart, ShardFrame};
use crate::host::leader::Deliveries;
use crate::host::leader::proposals::Proposals;
use crate::host::leader::wills::fit_into_command;
use crate::host::origin::command_stream::{CommandStream, ReplyTo, command_bytes};
use crate::limits::*;
use crate::links::frames::Frame;

/// What a frame or an entry has beside its list: its kind, shard, clock, and the length of the list.
const FRAME_HEAD_BYTES: usize = 32;

fn text() -> impl Strategy<Value = Arc<str>> {
    "[a-z/+#]{0,300}".prop_map(Arc::from)
}

fn bytes() -> impl Strategy<Value = Bytes> {
    prop_oneof![vec(any::<u8>(), 0..200), vec(any::<u8>(), 5_000..40_000)].prop_map(Bytes::from)
}

fn incarnation() -> impl Strategy<Value = NodeIncarnation> {
    any::<(u64, u64)>().prop_map(|(node, peer)| NodeIncarnation { node: NodeId(node), incarnation: Incarnation(peer) })
}

fn destination() -> impl Strategy<Value = Destination> {
    prop_oneof![
        incarnation().prop_map(Destination::Node),
        any::<u16>().prop_map(|shard| Destination::Shard(ShardId(shard)))
    ]
}

fn message() -> impl Strategy<Value = Message> {
    (text(), bytes(), bytes(), text(), proptest::option::of(text()), any::<(u64, u64)>()).prop_map(
        |(topic, payload, properties, publisher, recipient, (expires_at_ms, serial))| {
            Message::new(MessageFields {
                topic,
                payload,
                properties,
                publisher,
                author: recipient.clone(),
                recipient,
                serial,
                qos: QoS::ExactlyOnce,
                retain: true,
                expires_at_ms: Some(expires_at_ms),
            })
        },
    )
}

fn subscription() -> impl Strategy<Value = Subscription> {
    (text(), any::<u32>()).prop_map(|(filter, identifier)| Subscription {
        filter,
        options: SubscriptionOptions { identifier: Some(identifier), ..SubscriptionOptions::default() },
    })
}

fn fanout() -> impl Strategy<Value = Fanout> {
    (vec(destination(), 0..20), vec((proptest::option::of(destination()), text()), 0..20))
        .prop_map(|(destinations, recipients)| Fanout { here: true, destinations, recipients })
}

fn open() -> impl Strategy<Value = Command> {
    let will = (message(), text()).prop_map(|(message, user)| Will {
        message,
        delay_seconds: u32::MAX,
        expiry_seconds: Some(u32::MAX),
        author: Principal { user: Some(user), certified: true },
    });
    (text(), proptest::option::of(will), text()).prop_map(|(client_id, will, user)| {
        Command::Open(Open {
            client_id,
            connection: ConnectionId { worker: u16::MAX, slot: u32::MAX, generation: u32::MAX },
            clean_start: true,
            session_expiry_seconds: u32::MAX,
            receive_maximum: u16::MAX,
            will: will.map(Box::new),
            owner: Some(Owner::of(Some(&user))),
            user: None,
        })
    })
}

/// Commands of every kind.
fn command() -> impl Strategy<Value = Command> {
    let sessions = prop_oneof![
        open(),
        (text(), any::<u64>(), vec(subscription(), 0..30))
            .prop_map(|(client_id, epoch, subscriptions)| Command::Subscribe { client_id, epoch, subscriptions }),
        (text(), any::<u64>(), vec(text(), 0..30)).prop_map(|(client_id, epoch, filters)| Command::Unsubscribe {
            client_id,
            epoch,
            filters
        }),
        (text(), any::<u64>(), vec(any::<u64>().prop_map(Ack::Done), 0..30))
            .prop_map(|(client_id, epoch, acks)| Command::Acknowledge { client_id, epoch, acks }),
        (text(), any::<(u64, u64)>()).prop_map(|(client_id, (epoch, sent_to))| {
            let (cause, session_expiry_seconds) = (CloseCause::WithWill, Some(u32::MAX));
            Command::Close(Close { client_id, epoch, cause, session_expiry_seconds, sent_to })
        }),
        (text(), any::<u64>()).prop_map(|(client_id, epoch)| Command::Released { client_id, epoch }),
        (text(), any::<(u64, u16)>()).prop_map(|(client_id, (epoch, packet_id))| Command::EndExchange {
            client_id,
            epoch,
            packet_id
        }),
        text().prop_map(|client_id| Command::DeleteSession { client_id }),
        (text(), text(), vec(message(), 0..4)).prop_map(|(client_id, filter, messages)| {
            let next = Some(RetainedPosition { shard: ShardId(u16::MAX), after: Some(filter.clone()) });
            Command::Enqueue { client_id, epoch: u64::MAX, filter, messages, next }
        }),
    ];
    let messages = prop_oneof![
        message().prop_map(|message| Command::Publish(message.into())),
        (message(), any::<u64>()).prop_map(|(message, publisher_epoch)| Command::Retain { message, publisher_epoch }),
        (message(), any::<u64>()).prop_map(|(message, number)| Command::Relay {
            from: ShardId(u16::MAX),
            number,
            message
        }),
        (message(), any::<(u64, u64)>()).prop_map(|(message, (number, epoch))| {
            Command::RetainRelayed { from: ShardId(u16::MAX), number, message, sender: Sender::Over(epoch) }
        }),
        (message(), incarnation(), text()).prop_map(|(message, to, fallback)| Command::LeaseOut {
            message,
            to,
            fallback
        }),
        (text(), message(), fanout()).prop_map(|(client_id, message, fanout)| {
            Command::PublishOnce(PublishOnce { client_id, epoch: u64::MAX, packet_id: u16::MAX, message, fanout })
        }),
        (text(), fanout()).prop_map(|(client_id, fanout)| Command::FireWill { client_id, epoch: u64::MAX, fanout }),
    ];
    let others = prop_oneof![
        Just(Command::Tick),
        incarnation().prop_map(Command::NodeGone),
        Just(Command::SetQueues(QueuePolicy::default())),
        (vec(any::<u64>(), 0..30), vec(any::<u64>(), 0..30))
            .prop_map(|(done, returned)| Command::EndLoans { done, returned }),
        vec((destination(), any::<u64>()), 0..30).prop_map(|relayed| {
            let refused = Some(Refusal::Quota);
            Command::Relayed(relayed.into_iter().map(|(to, number)| Relayed { to, number, refused }).collect())
        }),
        vec((text(), destination(), text()), 0..10).prop_map(|moves| {
            let redistribute =
                |(from, to, text)| Redistribute { from: Some(from), number: u64::MAX, to: NewOwner::To(to, text) };
            Command::Redistribute(moves.into_iter().map(redistribute).collect())
        }),
    ];
    prop_oneof![sessions, messages, others]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn commands_of_every_kind_go_into_frames_and_entries_within_their_bounds(
        commands in vec(command(), 1..80),
        origin in incarnation(),
    ) {
        let shard = ShardId(u16::MAX);
        let mut stream = CommandStream::default();
        stream.leader_known(NodeId(1), 1);
        for command in &commands {
            prop_assert!(command_bytes(command) >= postcard::to_stdvec(command).unwrap().len());
            stream.push(shard, command.clone(), command_bytes(command), ReplyTo::Nobody);
        }
        let (mut leader, state) = (Proposals::default(), Shard::default());
        let mut entries = Vec::new();
        while stream.has_unsent() {
            let commands = stream.take_unsent();
            let alone = commands.len() == 1;
            leader.accept(&state, origin, commands.clone(), &mut Deliveries::default(), |_| Instant::now());
            let frame = ShardFrame::Commands { shard, commands }.encode();
            prop_assert!(alone || frame.len() <= COMMANDS_FRAME_BYTES_MAX + FRAME_HEAD_BYTES, "{}", frame.len());
        }
        while let Some(entry) = leader.next_entry(Instant::now(), u64::MAX) {
            leader.applied(Instant::now());
            let bytes = postcard::to_stdvec(&entry).unwrap().len();
            prop_assert!(entry.commands.len() == 1 || bytes <= ENTRY_BYTES_MAX + FRAME_HEAD_BYTES, "{bytes}");
            entries.extend(entry.commands.into_iter().map(|numbered| numbered.command));
        }
        prop_assert_eq!(entries, commands);
    }

    #[test]
    fn what_many_sessions_have_is_told_in_frames_within_the_bound(
        sessions in vec((vec(subscription(), 0..3), 0..3_000_usize), 1..6),
    ) {
        // Some sessions have much more than a frame may.
        let sessions = sessions.into_iter().map(|(few, many)| {
            let many = (0..many).map(|number| Subscription {
                filter: format!("{number:0>200}").into(),
                options: SubscriptionOptions::default(),
            });
            few.into_iter().chain(many).collect::<Vec<_>>()
        });
        let opened = |subscriptions: Vec<Subscription>| {
            let retained_backlog = subscriptions.iter().map(|one| (one.filter.clone(), RetainedPosition::default())).collect();
            Outcome::Opened { epoch: 1, session_present: true, subscriptions, retained_backlog }
        };
        let replies: Vec<(u64, Outcome)> = (1..).zip(sessions.map(opened)).collect();
        let (mut parts, mut told) = (std::collections::BTreeMap::<u64, SessionPart>::new(), Vec::new());
        for frame in ShardFrame::replies(ShardId(0), replies.clone()) {
            prop_assert!(encoded_bytes(&frame) <= LIST_BYTES_MAX + FRAME_HEAD_BYTES);
            match frame {
                ShardFrame::OpenedPart { seq, part, .. } => parts.entry(seq).or_default().append(part),
                ShardFrame::Replies { replies, .. } => told.extend(replies),
                _ => unreachable!(),
            }
        }
        for (seq, outcome) in &mut told {
            if let Outcome::Opened { subscriptions, retained_backlog, .. } = outcome {
                let part = parts.remove(seq).unwrap_or_default();
                subscriptions.extend(part.subscriptions);
                retained_backlog.extend(part.retained_backlog);
            }
        }
        prop_assert_eq!(told, replies);
    }
}

/// Of the largest packet that a client can be allowed to send.
fn largest_message() -> Message {
    let text: Arc<str> = "t".repeat(u16::MAX.into()).into();
    Message::new(MessageFields {
        topic: text.clone(),
        payload: vec![0; LARGEST_PACKET_BYTES].into(),
        publisher: "c".repeat(CLIENT_ID_BYTES_MAX).into(),
        recipient: Some("r".repeat(FILTER_BYTES_MAX + CLIENT_ID_BYTES_MAX + 64).into()),
        serial: u64::MAX,
        expires_at_ms: Some(u64::MAX),
        ..Default::default()
    })
}

#[test]
fn the_largest_message_fits_into_every_command_and_frame_that_has_one() {
    let (message, client_id): (_, Arc<str>) = (largest_message(), "c".repeat(CLIENT_ID_BYTES_MAX).into());
    let peer = NodeIncarnation { node: NodeId(u64::MAX), incarnation: Incarnation(u64::MAX) };
    let recipients = vec![(Some(Destination::Node(peer)), Arc::from("r".repeat(FILTER_BYTES_MAX * 2))); 1_000];
    let fanout = Fanout { here: true, destinations: vec![Destination::Node(peer); 600], recipients };
    let once = PublishOnce {
        client_id: client_id.clone(),
        epoch: u64::MAX,
        packet_id: u16::MAX,
        message: message.clone(),
        fanout,
    };
    let page = vec![message.clone()];
    let filter: Arc<str> = "f".repeat(FILTER_BYTES_MAX).into();
    let author = Principal { user: Some(message.topic.clone()), certified: true };
    let will = Will { message: message.clone(), delay_seconds: u32::MAX, expiry_seconds: Some(u32::MAX), author };
    let options = SubscriptionOptions { identifier: Some(u32::MAX), ..SubscriptionOptions::default() };
    let subscription = Subscription { filter: filter.clone(), options };
    let commands = [
        Command::Publish(message.clone().into()),
        Command::PublishOnce(once),
        Command::Enqueue {
            client_id: client_id.clone(),
            epoch: u64::MAX,
            filter: filter.clone(),
            messages: page,
            next: None,
        },
        Command::Retain { message: message.clone(), publisher_epoch: u64::MAX },
        Command::Open(Open {
            client_id: client_id.clone(),
            connection: ConnectionId::default(),
            clean_start: true,
            session_expiry_seconds: u32::MAX,
            receive_maximum: u16::MAX,
            will: Some(Box::new(will)),
            owner: Some(Owner::of(Some(&message.topic))),
            user: Some(message.topic.clone()),
        }),
        Command::Subscribe {
            client_id,
            epoch: u64::MAX,
            subscriptions: vec![subscription; LARGEST_PACKET_BYTES / FILTER_BYTES_MAX],
        },
        Command::LeaseOut { message: message.clone(), to: peer, fallback: "f".repeat(FILTER_BYTES_MAX * 2).into() },
    ];
    for command in commands {
        assert!(command_bytes(&command) <= COMMAND_BYTES_MAX);
    }
    let identifiers = vec![u32::MAX; 10_000];
    let delivery = Delivery {
        seq: u64::MAX,
        message: (&message).into(),
        qos: message.qos,
        retain: true,
        dup: true,
        received: false,
        identifiers,
    };
    let deliver = ShardFrame::deliver(ConnectionId::default(), u64::MAX, vec![delivery; 3]);
    assert_eq!(deliver.len(), 3, "each alone");
    let (shard, to, number) = (ShardId(u16::MAX), peer.incarnation, u64::MAX);
    let others = [
        ShardFrame::Relay { shard, to, number, message: message.clone() },
        ShardFrame::LeaseOut { shard, to, number, message: message.clone() },
        ShardFrame::Retained { read: number, messages: vec![message.clone()], next: Some(message.topic.clone()) },
    ];
    assert!(encoded_bytes(&Frame::Forward { number, messages: vec![message] }) < FRAME_BYTES_MAX);
    for frame in deliver.into_iter().chain(others) {
        assert!(encoded_bytes(&frame) < FRAME_BYTES_MAX);
    }
    const { assert!(COMMAND_BYTES_MAX + ENTRY_BYTES_MAX < FRAME_BYTES_MAX) };
    assert!(COMMAND_BYTES_MAX + ENTRY_BYTES_MAX < mqtt_storage::Limits::default().entry_bytes_max);
}

#[test]
fn k13_a_will_for_very_many_shared_subscriptions_fits_into_its_command() {
    let member = |text: Arc<str>| Recipient { owner: RouteOwner::Node(NodeId(1)), text, fallback: None };
    let mut members = vec![member("r".repeat(FILTER_BYTES_MAX).into()); 2 * COMMAND_BYTES_MAX / FILTER_BYTES_MAX];
    members.push(member("honest".into()));
    let count = members.len();
    assert_eq!(fit_into_command(&mut members), count - members.len());
    assert!(members.iter().any(|member| &*member.text == "honest"));
    let peer = NodeIncarnation { node: NodeId(u64::MAX), incarnation: Incarnation(u64::MAX) };
    let recipients = members.into_iter().map(|member| (Some(Destination::LeaseHolder(peer)), member.text)).collect();
    let fanout = Fanout { recipients, ..Fanout::default() };
    let command = Command::FireWill { client_id: "c".into(), epoch: u64::MAX, fanout };
    assert!(command_bytes(&command) <= WILL_MEMBERS_BYTES_MAX);
}

#[test]
fn a_command_that_is_too_large_keeps_its_number_and_asks_for_nothing() {
    let (mut leader, state) = (Proposals::default(), Shard::default());
    let message = Message::new(MessageFields { payload: vec![0; COMMAND_BYTES_MAX].into(), ..Default::default() });
    let commands = vec![(1, Command::Publish(message.into())), (2, Command::Tick)];
    leader.accept(&state, NodeIncarnation::default(), commands, &mut Deliveries::default(), |_| Instant::now());
    let entry = leader.next_entry(Instant::now(), 0).unwrap();
    assert_eq!(entry.commands.len(), 2);
    assert_eq!(entry.commands[0].command, Command::Tick);
}
