//! The command line, and the commands that work on a node from outside: `ctl`, `passwd` and `recover`.

pub use mqtt_node::cli::{
    AdminAccess, BackupAction, BackupArguments, BanQuestion, Banned, CertificatesArguments, Cli, ClientQuestion,
    Command, CtlArguments, DeclarationFlags, DeclareArguments, ImportArguments, ImportFiles, ImportSource,
    LocalArguments, MonitoringQuestion, MosquittoFiles, MqttAccess, Output, PasswdArguments, PasswdOptions,
    PublishArguments, PublishQuestion, Question, QueueQuestion, RecoverArguments, RefusalsArguments, Replay,
    RetainedDeletion, SessionAction, SessionListing, SessionQuestion, SubscriptionsOf, TopArguments, TopOrder,
    TopicArguments, TopicQuestion, TopicsArguments, ctl, passwd, recover,
};
#[doc(hidden)]
pub use mqtt_node::cli::{EmqxUsers, ImportTarget, MosquittoConf, PresenceArguments, RebalanceArguments, passwd_with};

pub use crate::released::config::run::Run;
