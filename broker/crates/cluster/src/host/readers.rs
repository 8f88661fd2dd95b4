//! The requests of workers for clients that read a partition in pages. This node keeps nothing about them but their commands.

use mqtt_model::identity::ConnectionId;
use mqtt_shard::Command;
use mqtt_shard::bus::ToWorker;
use mqtt_shard::message_queue::QueueCommand;
use mqtt_shard::message_queue::pages::{ReaderAnswer, ReaderRequest};

use super::ShardHost;
use super::frames::ShardFrame;
use super::io::Io;
use super::origin::{OriginPort, ReplyTo};

impl ShardHost {
    pub(super) fn serve_reader(&self, connection: ConnectionId, number: u64, request: ReaderRequest) {
        match request {
            ReaderRequest::Catalog => {
                let directory = &self.io.deps.directory;
                // The limits are known only while the node has caught up with the control group.
                let catalog = directory.queues().map(|_| directory.catalog_after(0).unwrap_or_default());
                let answer = ReaderAnswer::Catalog(catalog.map(|catalog| (catalog, directory.shards())));
                self.io.to_reader(connection, number, answer);
            }
            ReaderRequest::Command(shard, reader, command) => {
                let command = Command::MessageQueues(QueueCommand::Reader(Box::new((reader, command))));
                self.origin().request(Some(shard), command, ReplyTo::Reader { connection, number });
            }
            ReaderRequest::Page(shard, query) => {
                OriginPort::new(&self.origin)
                    .send_to_leader(shard, ShardFrame::AskNextPage { shard, connection, query });
            }
        }
    }
}

impl Io {
    pub(super) fn to_reader(&self, connection: ConnectionId, number: u64, answer: ReaderAnswer) {
        self.to_worker(connection, ToWorker::Reader { connection, number, answer: Box::new(answer) });
    }
}
