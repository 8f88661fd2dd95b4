//! The subcommands of the command line and their flags, as they were typed.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use mqtt_ctl::flags::{CtlArguments, RecoverArguments};

use super::Run;

/// The group of the flags of `passwd` that can be applied to a list of users.
const FOR_LISTS: &str = "for-lists";

/// A replicated MQTT 3.1.1 and 5.0 broker.
///
/// Without arguments it listens on mqtt://127.0.0.1:1883, accepts clients without credentials and stores its state in
/// ./mqtt-data. In a cluster, an acknowledgement (PUBACK, PUBREC, PUBCOMP) is sent once a majority of the replicas has stored what
/// it promises.
#[derive(Clone, Debug, Parser)]
#[command(name = "mqtt-broker", version)]
pub struct Cli {
    /// What to do instead of running a broker.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// The options of a broker.
    #[command(flatten)]
    pub run: Run,
}

/// Subcommands: what to do instead of running a broker.
#[derive(Clone, Debug, Subcommand)]
pub enum Command {
    /// Run a cluster of several nodes on the loopback interface, for trials and tests
    Local(LocalArguments),
    /// Make the certificates by which the nodes of a cluster recognize each other, and their authority; existing files are kept
    Certificates(CertificatesArguments),
    /// Add, change or remove a user in a password file
    Passwd(PasswdArguments),
    /// Ask running brokers who is connected, what waits, and why a client was refused
    Ctl(CtlArguments),
    /// Print what a shell needs to complete this program's commands and options
    Completion {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Continue a cluster without the members whose disks are lost for good, and show which data is lost with them
    Recover(RecoverArguments),
}

/// The arguments of `mqtt-broker certificates`.
#[derive(Clone, Debug, Args)]
pub struct CertificatesArguments {
    /// Directory for ca.crt, ca.key, NAME.crt and NAME.key
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,
    /// How long new certificates of nodes are valid. To renew one, remove NAME.crt and run the command again
    #[arg(long, value_name = "N", default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    pub days: u32,
    /// The name of a node, and the DNS names or IP addresses at which the other nodes reach it
    #[arg(required = true, value_name = "NAME[=HOST,...]")]
    pub nodes: Vec<String>,
}

/// The arguments of `mqtt-broker passwd`. The password is the first line of standard input; on a terminal it is asked for twice
/// and not shown.
#[derive(Clone, Debug, Args)]
pub struct PasswdArguments {
    /// Password file; created if it does not exist
    pub file: PathBuf,
    /// User name
    #[arg(required_unless_present_any = ["users_from", "end_previous", "split"])]
    pub user: Option<String>,
    /// Remove the user
    #[arg(long, group = FOR_LISTS)]
    pub delete: bool,
    /// Also store what SCRAM-SHA-256 (enhanced authentication) needs
    #[arg(long)]
    pub scram: bool,
    /// Make a random password and print it. It needs no slow hash, so logins are fast
    #[arg(long, group = FOR_LISTS)]
    pub generate: bool,
    /// With --generate, --delete or --end-previous: a file with one user name per line, or - for standard input. --generate prints
    /// USER:PASSWORD
    #[arg(long, value_name = "LIST", requires = FOR_LISTS, conflicts_with = "user")]
    pub users_from: Option<PathBuf>,
    /// Keep the replaced password valid for this long, such as 90s, 15m, 12h or 30d
    #[arg(long = "keep-previous", value_name = "TIME", value_parser = seconds_with_unit)]
    #[arg(conflicts_with_all = ["delete", "end_previous"])]
    pub keep_previous_seconds: Option<u64>,
    /// End the previous password now; without a user, those of all users
    #[arg(long, group = FOR_LISTS, conflicts_with = "scram")]
    pub end_previous: bool,
    /// Copy the users to the files FILE.parts/0 to PARTS - 1, for Secrets. A name always gets the same part
    #[arg(long, value_name = "PARTS", value_parser = clap::value_parser!(u16).range(1..=1024))]
    #[arg(conflicts_with_all = ["user", "scram", FOR_LISTS, "users_from", "keep_previous_seconds"])]
    pub split: Option<u16>,
}

/// The arguments of `mqtt-broker local`.
#[derive(Clone, Debug, Default, Args)]
pub struct LocalArguments {
    /// Number of nodes, 1 to 9
    #[arg(long, default_value_t = 3)]
    pub nodes: u16,
    /// Directory for certificates, configuration files and data. A file that you edit is never overwritten
    #[arg(long, value_name = "DIR", default_value = "mqtt-cluster")]
    pub data_dir: PathBuf,
    /// Node I listens for clients on PORT + I, for the admin API on PORT + 1000 + I, for other nodes on PORT + 2000 + I
    #[arg(long, default_value_t = 1883)]
    pub port: u16,
    /// Node I also listens for WebSocket clients, at ws://127.0.0.1:PORT+I/mqtt
    #[arg(long, value_name = "PORT")]
    pub websocket_port: Option<u16>,
    /// Password file, written by `mqtt-broker passwd` [default: clients need no password]
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Access control list (Mosquitto format). With --password-file, give this or --no-match allow
    #[arg(long, value_name = "FILE")]
    pub acl_file: Option<PathBuf>,
    /// What happens to a topic that no rule decides. Without rules, `allow` lets every client use every topic
    #[arg(long, value_name = "WHAT", value_parser = ["deny", "allow"])]
    pub no_match: Option<String>,
    /// The client ids that a user may have. Rules with %c need it
    #[arg(long, value_name = "RULE", value_parser = ["any", "user", "prefix"])]
    pub client_ids: Option<String>,
    /// Start nothing: print one line per node, `HOST:PORT COMMAND`, with the command that starts that node
    #[arg(long)]
    pub print: bool,
}

/// Reads a duration that has one unit.
pub fn seconds_with_unit(text: &str) -> Result<u64, &'static str> {
    let in_unit =
        |(unit, seconds): (char, u64)| Some(u64::from(text.strip_suffix(unit)?.parse::<u32>().ok()?) * seconds);
    let seconds = [('s', 1), ('m', 60), ('h', 3600), ('d', 86_400)].into_iter().find_map(in_unit);
    seconds.filter(|seconds| *seconds > 0).ok_or("write a number from 1 on with the unit s, m, h or d, such as 30d")
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_contradicts_itself_nowhere() {
        Cli::command().debug_assert();
    }

    #[test]
    fn listeners_may_be_given_several_times() {
        let cli = Cli::parse_from(["mqtt-broker", "--listen", "mqtt://127.0.0.1:1", "--listen", "mqtt://127.0.0.1:2"]);
        assert_eq!(cli.run.listen.len(), 2);
    }
}
