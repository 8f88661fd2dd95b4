//! Finds the sessions that have a message in common with another one, without reading a segment.

use crate::backlog::segments::SegmentTable;
use crate::session::Session;

/// For each session, whether another one holds one of its messages in memory or needs the same bytes of a segment.
pub(super) fn sharing(sessions: &[&Session], segments: &SegmentTable) -> Vec<bool> {
    let (mut shares, mut extents) = (Vec::new(), Vec::new());
    for (index, session) in sessions.iter().enumerate() {
        let queue = &session.durable.queue;
        shares.push(queue.in_memory().any(|queued| queued.message.kept().is_in_several_queues()));
        for read in queue.backlogs().flat_map(|backlog| backlog.runs()).filter_map(|run| segments.read_of(run)) {
            let segment = read.segment.id().number;
            extents.extend(read.ranges.iter().map(|range| ((segment, range.start), range.end, index)));
        }
    }
    extents.sort_unstable();
    // The farthest end so far, and its session.
    let mut farthest = ((0, 0), 0);
    for (start @ (segment, _), end, index) in extents {
        if start < farthest.0 && index != farthest.1 {
            (shares[index], shares[farthest.1]) = (true, true);
        }
        farthest = farthest.max(((segment, end), index));
    }
    shares
}
