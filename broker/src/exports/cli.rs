//! The command line, and the commands that work on a node from outside: `ctl`, `passwd` and `recover`.

#[doc(hidden)]
pub use mqtt_ctl::flags::{EmqxUsers, ImportTarget, MosquittoConf, PresenceArguments, RebalanceArguments};
pub use mqtt_ctl::flags::{
    ImportSource, MosquittoFiles, Output, PublishArguments, RefusalsArguments, TopArguments, TopOrder, TopicArguments,
    TopicsArguments,
};

pub use crate::released::cli::ctl::{
    AdminAccess, BackupAction, BackupArguments, BanQuestion, Banned, ClientQuestion, CtlArguments, DeclarationFlags,
    DeclareArguments, ImportArguments, ImportFiles, MonitoringQuestion, MqttAccess, PublishQuestion, Question,
    QueueQuestion, RecoverArguments, Replay, RetainedDeletion, SessionAction, SessionListing, SessionQuestion,
    SubscriptionsOf, TopicQuestion,
};
pub use crate::released::cli::passwd::{PasswdOptions, passwd, passwd_with};
pub use crate::released::cli::{CertificatesArguments, Cli, Command, LocalArguments, PasswdArguments, ctl, recover};
pub use crate::released::config::run::Run;
