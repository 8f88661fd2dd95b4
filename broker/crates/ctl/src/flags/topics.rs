//! The arguments of `mqtt-broker ctl` for topics.

use clap::Args;

use super::at_least_one;

/// The arguments of `mqtt-broker ctl topics`.
#[derive(Clone, Debug, Args)]
pub struct TopicsArguments {
    /// Only the topics below this one, such as plant/hall-a
    pub prefix: Option<String>,
    /// Show at most so many levels [default: all]
    #[arg(long, value_name = "N", value_parser = at_least_one)]
    pub depth: Option<usize>,
    /// Show at most so many lines; upper levels come first
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least_one)]
    pub limit: usize,
}

/// The arguments of `mqtt-broker ctl topic`.
#[derive(Clone, Debug, Args)]
pub struct TopicArguments {
    /// The topic
    pub topic: String,
    /// Write exactly the payload, and nothing else
    #[arg(long)]
    pub raw: bool,
    /// Show the retained message, even if another was published later
    #[arg(long)]
    pub retained: bool,
}
