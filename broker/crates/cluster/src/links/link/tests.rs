//! Frames in chunks and lanes, and what a peer that does not keep up changes.

use proptest::prelude::*;

use super::*;

/// Everything that may be written now.
fn written(outbound: &Outbound) -> BytesMut {
    let mut bytes = BytesMut::new();
    loop {
        let next = outbound.next();
        if next.is_empty() {
            return bytes;
        }
        bytes.extend_from_slice(&next);
    }
}

/// The frames that come of `bytes` at the other end.
fn read_frames(begun: &mut Begun, bytes: &mut BytesMut, outbound: &Outbound) -> Vec<Frame> {
    let mut frames = Vec::new();
    loop {
        match begun.decode(bytes, outbound).unwrap() {
            Decoded::Frame(frame) => frames.push(frame),
            Decoded::Nothing => {}
            Decoded::TooShort => return frames,
        }
    }
}

fn shard(bytes: usize) -> Frame {
    Frame::Shard(vec![7; bytes].into())
}

#[test]
fn a_frame_is_read_only_when_it_is_whole() {
    let mut bytes = BytesMut::new();
    let frame = Frame::Forwarded { number: 7, held: Vec::new() };
    encode(&frame, Lane::Control, &mut bytes);
    for cut in 0..bytes.len() {
        let mut part = BytesMut::from(&bytes[..cut]);
        assert!(read_frames(&mut Begun::default(), &mut part, &Outbound::default()).is_empty(), "cut at {cut}");
    }
    assert_eq!(read_frames(&mut Begun::default(), &mut bytes, &Outbound::default()), [frame]);
}

#[test]
fn a_frame_above_the_bound_is_refused_before_it_is_there() {
    let header = ((Lane::Usual as u32) << LANE_SHIFT) | (CHUNK_BYTES_MAX as u32 + 1);
    let mut bytes = BytesMut::from(&header.to_be_bytes()[..]);
    assert!(matches!(Begun::default().decode(&mut bytes, &Outbound::default()), Err(LinkError::TooLarge(_))));
}

#[test]
fn a_frame_that_its_peer_would_refuse_is_dropped_and_the_link_goes_on() {
    let outbound = Outbound::default();
    outbound.send(&shard(FRAME_BYTES_MAX + 1), Lane::Usual, None);
    outbound.send(&shard(10), Lane::Usual, None);
    assert_eq!(read_frames(&mut Begun::default(), &mut written(&outbound), &outbound), [shard(10)]);
}

#[test]
fn control_frames_wait_for_nothing_that_was_queued_before_them() {
    let outbound = Outbound::default();
    outbound.send(&shard(LINK_WINDOW_BYTES * 3), Lane::Usual, None);
    outbound.send(&shard(LINK_WINDOW_BYTES), Lane::Bulk, None);
    let begun = outbound.next();
    outbound.send(&Frame::Ping, Lane::Control, None);
    assert!(begun.len() <= CHUNK_BYTES_MAX + HEADER_BYTES);
    let mut next = outbound.next();
    assert_eq!(read_frames(&mut Begun::default(), &mut next, &outbound), [Frame::Ping]);
    // Also while the peer takes no more.
    written(&outbound);
    outbound.send(&Frame::Ping, Lane::Control, None);
    assert_eq!(outbound.next().len(), HEADER_BYTES + 1);
}

#[test]
fn a_peer_that_processes_nothing_is_sent_one_window_and_then_the_rest() {
    let (sender, receiver) = (Outbound::default(), Outbound::default());
    let frames = LINK_WINDOW_BYTES * 4 / 1_000;
    for _ in 0..frames {
        sender.send(&shard(1_000), Lane::Usual, None);
    }
    assert!(!Outbound::default().is_crowded());
    let mut bytes = written(&sender);
    assert!(bytes.len() <= LINK_WINDOW_BYTES + CHUNK_BYTES_MAX);
    let (mut begun, mut read) = (Begun::default(), 0);
    while !bytes.is_empty() {
        read += read_frames(&mut begun, &mut bytes, &receiver).len();
        // It tells how much that was.
        let mut told = written(&receiver);
        assert!(told.len() == HEADER_BYTES || bytes.is_empty());
        assert!(read_frames(&mut Begun::default(), &mut told, &sender).is_empty());
        bytes.unsplit(written(&sender));
    }
    assert_eq!(read, frames);
}

#[test]
fn a_bulk_frame_waits_for_usual_ones_but_not_for_ever() {
    let outbound = Outbound::default();
    outbound.send(&shard(100), Lane::Bulk, None);
    outbound.send(&shard(10), Lane::Usual, None);
    assert_eq!(read_frames(&mut Begun::default(), &mut written(&outbound), &outbound), [shard(10), shard(100)]);
    outbound.send(&shard(100), Lane::Bulk, None);
    let mut writes = 0;
    while outbound.queues[Lane::Bulk as usize].borrow().len() == 1 {
        outbound.send(&shard(10), Lane::Usual, None);
        outbound.next();
        writes += 1;
    }
    assert!(writes > 1 && writes <= USUAL_WRITES_MAX + 1, "{writes}");
}

#[test]
fn a_call_that_nobody_waits_for_is_written_only_if_it_was_begun() {
    let outbound = Outbound::default();
    outbound.send(&shard(CHUNK_BYTES_MAX * 2), Lane::Bulk, Some(1));
    outbound.send(&shard(50), Lane::Bulk, Some(2));
    outbound.send(&shard(60), Lane::Bulk, None);
    let mut bytes = outbound.next();
    outbound.give_up(1);
    outbound.give_up(2);
    bytes.unsplit(written(&outbound));
    let read = read_frames(&mut Begun::default(), &mut bytes, &outbound);
    assert_eq!(read, [shard(CHUNK_BYTES_MAX * 2), shard(60)]);
    assert_eq!(outbound.waiting_bytes.get(), 0);
}

#[test]
fn a_crowded_link_tells_once_when_it_takes_more() {
    let outbound = Outbound::default();
    outbound.send(&shard(LINK_QUEUE_BYTES_MAX - 1_000), Lane::Usual, None);
    assert!(!outbound.is_crowded() && !outbound.takes_more());
    outbound.send(&shard(1_000), Lane::Usual, None);
    assert!(outbound.is_crowded() && !outbound.takes_more());
    while !outbound.next().is_empty() {
        outbound.peer_processed(CHUNK_BYTES_MAX + HEADER_BYTES);
    }
    assert!(outbound.takes_more() && !outbound.takes_more());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn frames_of_all_lanes_arrive_whole_and_in_the_order_of_their_lane(
        frames in proptest::collection::vec((0..3_usize, 0..CHUNK_BYTES_MAX * 3), 1..40),
    ) {
        let outbound = Outbound::default();
        let mut sent: [Vec<usize>; 3] = Default::default();
        let mut bytes = BytesMut::new();
        for (lane, size) in frames {
            // The lane can be told from the size.
            let size = size / 3 * 3 + lane;
            outbound.send(&shard(size), Lane::ALL[lane], None);
            sent[lane].push(size);
            bytes.extend_from_slice(&outbound.next());
        }
        outbound.peer_processed(usize::MAX);
        loop {
            let next = outbound.next();
            if next.is_empty() { break }
            outbound.peer_processed(usize::MAX);
            bytes.extend_from_slice(&next);
        }
        let mut read: [Vec<usize>; 3] = Default::default();
        for frame in read_frames(&mut Begun::default(), &mut bytes, &Outbound::default()) {
            let Frame::Shard(body) = frame else { unreachable!() };
            read[body.len() % 3].push(body.len());
        }
        prop_assert_eq!(read, sent);
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_of_this_node_is_no_silence_of_the_peer() {
    let outbound = Outbound::default();
    let mut listening = std::pin::pin!(listen(&outbound, std::future::pending::<()>()));
    assert!(timeout(Duration::from_millis(1), listening.as_mut()).await.is_err());
    tokio::time::advance(Duration::from_secs(60)).await;
    assert!(timeout(Duration::from_millis(PING_MS), listening.as_mut()).await.is_err());
    assert!(outbound.hears());
    assert_eq!(timeout(Duration::from_millis(LINK_TIMEOUT_MS), listening).await, Ok(None));
    assert!(!outbound.hears());
}

#[tokio::test(start_paused = true)]
async fn a_frame_that_is_only_queued_goes_with_the_next_one_or_with_a_ping() {
    struct Nobody;
    impl LinkUser for Nobody {
        fn frame(&self, _: Frame) {}
        fn has_room(&self) {}
    }
    let (outbound, (writer, mut reader)) = (Outbound::default(), tokio::io::duplex(1024));
    let peer = async {
        let mut next_write = async || {
            let (begun, mut bytes) = (Instant::now(), BytesMut::new());
            reader.read_buf(&mut bytes).await.unwrap();
            (begun.elapsed().as_millis() as u64, read_frames(&mut Begun::default(), &mut bytes, &Outbound::default()))
        };
        assert_eq!(next_write().await.1, [Frame::Ping]);
        outbound.queue(&shard(1), Lane::Usual, None);
        outbound.send(&shard(2), Lane::Usual, None);
        assert_eq!(next_write().await, (0, vec![shard(1), shard(2)]));
        outbound.queue(&shard(3), Lane::Usual, None);
        assert_eq!(next_write().await, (PING_MS, vec![Frame::Ping, shard(3)]));
    };
    tokio::select! {
        error = write(writer, &outbound, &Nobody) => panic!("{error}"),
        () = peer => {}
    }
}
