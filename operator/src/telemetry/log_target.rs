//! The targets of log lines. Users see and filter public paths, such as `mqtt_operator::reconcile`, whichever folder has the module.

use std::io::{self, Write};

use mqtt_log::Filter;
use tracing::Metadata;
use tracing_subscriber::{EnvFilter, fmt::MakeWriter};

/// What every target of the operator begins with.
const ROOT: &str = "mqtt_operator::";

/// Beginnings of module paths, and those of their public paths.
const PATHS: [(&str, &str); 3] = [
    ("mqtt_operator::broker::", ROOT),
    ("mqtt_operator::kubernetes::", ROOT),
    ("mqtt_operator::queues", "mqtt_operator::message_queues"),
];

/// The filter for a subscriber. A directive for a public path also selects the module that has it.
pub(super) fn filter(asked: &Filter) -> EnvFilter {
    asked.build(&PATHS)
}

/// Passes log lines on to another output, each with the public path as its target.
pub(super) struct PublicTargets<M>(pub M);

/// The output for one log line.
pub(super) struct Line<W> {
    output: W,
    /// The entry of [`PATHS`] for the module that logs.
    paths: Option<(&'static str, &'static str)>,
}

impl<'a, M: MakeWriter<'a>> MakeWriter<'a> for PublicTargets<M> {
    type Writer = Line<M::Writer>;

    fn make_writer(&'a self) -> Self::Writer {
        Line { output: self.0.make_writer(), paths: None }
    }

    fn make_writer_for(&'a self, metadata: &Metadata<'_>) -> Self::Writer {
        let paths = PATHS.into_iter().find(|(path, _)| metadata.target().starts_with(path));
        Line { output: self.0.make_writer_for(metadata), paths }
    }
}

impl<W: Write> Write for Line<W> {
    /// The subscriber formats a whole line before it writes, so a target is never split between two calls.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match self.paths {
            Some((path, public)) => {
                self.output.write_all(String::from_utf8_lossy(line).replacen(path, public, 1).as_bytes())?;
            }
            None => self.output.write_all(line)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::Value;

    use super::*;

    /// The targets that are written when five modules log a debug line each.
    fn written(text: &str) -> Vec<String> {
        let (reader, writer) = io::pipe().unwrap();
        let output = PublicTargets(Arc::new(writer));
        let subscriber =
            tracing_subscriber::fmt().with_env_filter(filter(&Filter::parse(text))).with_writer(output).json();
        tracing::subscriber::with_default(subscriber.finish(), || {
            tracing::debug!(target: "mqtt_operator::broker::reconcile", "a line");
            tracing::debug!(target: "mqtt_operator::kubernetes::lease", "a line");
            tracing::debug!(target: "mqtt_operator::queues::changes", "a line");
            tracing::debug!(target: "mqtt_operator::broker_client", "a line");
            tracing::debug!(target: "kube", "a line");
            tracing::error!(target: "end", "no line follows");
        });
        let lines = serde_json::Deserializer::from_reader(reader).into_iter::<Value>();
        let targets = lines.map(|line| line.unwrap()["target"].as_str().unwrap().to_owned());
        targets.take_while(|target| target != "end").collect()
    }

    #[test]
    fn filters_and_lines_have_the_public_paths() {
        let own =
            ["reconcile", "lease", "message_queues::changes", "broker_client"].map(|path| format!("{ROOT}{path}"));
        assert_eq!(written("warn,mqtt_operator=debug"), own);
        assert_eq!(written("warn,mqtt_operator::reconcile=debug"), own[..1]);
        assert_eq!(written("warn,mqtt_operator::lease"), own[1..2]);
        assert_eq!(written("warn,mqtt_operator::message_queues=debug"), own[2..3]);
        assert_eq!(written("warn,mqtt_operator::reconcile=off,mqtt_operator=debug"), own[1..]);
        assert!(written("warn,mqtt_operator::message_queues::changes=info,mqtt_operator::message=debug").is_empty());
        assert_eq!(written("debug,mqtt_operator=info"), ["kube"]);
        assert_eq!(written("Warning,mqtt_operator::reconcile=verbose"), own[..1]);
    }
}
