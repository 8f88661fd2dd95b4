//! Converts the released arguments of `ctl` and `recover`. A flag that release 0.5 did not have gets its default here.

use mqtt_ctl::flags as inner;

use super::encoded::{OwnSubcommand, PeekArguments, Rejection, Selection};
use super::*;

impl From<AdminAccess> for inner::AdminAccess {
    fn from(released: AdminAccess) -> Self {
        let AdminAccess { config, admin, token_file } = released;
        Self { config, admin, token_file, admin_ca_file: None }
    }
}

impl From<CtlArguments> for inner::CtlArguments {
    fn from(released: CtlArguments) -> Self {
        let CtlArguments { question, broker, output } = released;
        Self { question: question.into(), broker: broker.into(), output }
    }
}

impl From<Question> for inner::Question {
    fn from(released: Question) -> Self {
        match released {
            Question::Status => Self::Status,
            Question::Clients { search, limit } => Self::Clients { search, limit },
            Question::Sessions { limit } => Self::Sessions { limit, sort: None, search: None },
            Question::Subscriptions { of, limit } => Self::Subscriptions { of: of.into(), limit },
            Question::Groups { limit } => Self::Groups { limit },
            Question::Retained { filter, limit } => Self::Retained { filter, limit, delete: false, yes: false },
            Question::Why { client_id } => {
                EncodedQuestion::in_client_id(&client_id).map_or(Self::Why { client_id }, Self::from)
            }
            Question::Trace { client_id, filter, seconds } => Self::Trace { client_id, filter, seconds },
            Question::Pub { topic, payload, qos, retain, to } => {
                Self::Pub { topic, payload, qos, retain, to: to.into() }
            }
            Question::Sub { filters, count, seconds, to } => {
                Self::Sub { filters, count, seconds, to: to.into(), queue: None, since: None }
            }
            Question::Drill { seconds, topic, to } => Self::Drill { seconds, topic, to: to.into() },
            Question::SupportBundle { file } => Self::SupportBundle { file },
            Question::Disconnect { client_id } => Self::Disconnect { client_id, yes: false },
            Question::Drain => Self::Drain,
            Question::Confirmed(question) => confirmed((*question).into()),
            Question::Finalize => Self::Finalize,
            Question::Backup(it) => Self::Backup(it.into()),
            Question::Queue(it) => Self::Queue(it.into()),
            Question::Replay(Replay { queue, since, count, seconds }) => {
                let (filters, to) = Default::default();
                Self::Sub { filters, count, seconds, to, queue: Some(queue), since }
            }
            Question::Import(it) => Self::Import(Box::new((*it).into())),
            Question::AboutTopics(TopicQuestion::Topics(it)) => Self::AboutTopics(inner::TopicQuestion::Topics(it)),
            Question::AboutTopics(TopicQuestion::Topic(it)) => Self::AboutTopics(inner::TopicQuestion::Topic(it)),
            Question::AboutTopics(TopicQuestion::DeleteRetained(RetainedDeletion { filter, yes })) => {
                // The default of `--limit`, which a deletion ignores.
                Self::Retained { filter, limit: 1000, delete: true, yes }
            }
            Question::AboutSessions(SessionQuestion::Session(it)) => Self::Session(it.into()),
            Question::AboutSessions(SessionQuestion::Listing(SessionListing { sort, search, limit })) => {
                Self::Sessions { limit, sort, search }
            }
            Question::AboutPublish(PublishQuestion::Publish(it)) => Self::Publish(it),
            Question::AboutMonitoring(it) => Self::AboutMonitoring(it.into()),
            Question::AboutClients(it) => Self::AboutClients(it.into()),
            Question::AboutBans(it) => Self::AboutBans(it.into()),
            Question::Rebalance(it) => Self::Rebalance(it),
            Question::Presence(it) => Self::Presence(it),
        }
    }
}

impl From<MqttAccess> for inner::MqttAccess {
    fn from(released: MqttAccess) -> Self {
        let MqttAccess { url, user, password, password_file, ca_file } = released;
        Self { url, user, password, password_file, ca_file }
    }
}

impl From<SubscriptionsOf> for inner::SubscriptionsOf {
    fn from(released: SubscriptionsOf) -> Self {
        let SubscriptionsOf { client, filter, topic } = released;
        Self { client, filter, topic }
    }
}

impl From<RecoverArguments> for inner::RecoverArguments {
    fn from(released: RecoverArguments) -> Self {
        let RecoverArguments { broker, give_up, begin_anew } = released;
        Self { broker: broker.into(), give_up, begin_anew }
    }
}

impl From<BackupArguments> for inner::BackupArguments {
    fn from(released: BackupArguments) -> Self {
        let BackupArguments { file, verify, summary, recipient, identity, action } = released;
        Self { file, verify, summary, recipient, identity, action: action.map(Into::into) }
    }
}

impl From<BackupAction> for inner::BackupAction {
    fn from(released: BackupAction) -> Self {
        match released {
            BackupAction::Inspect { file } => Self::Inspect { file },
            BackupAction::Verify { file } => Self::Verify { file },
            BackupAction::Pack { file } => Self::Pack { file },
            BackupAction::Restore { file } => Self::Restore { file },
            BackupAction::Delete { file } => Self::Delete { file },
            BackupAction::List { place } => Self::List { place },
        }
    }
}

impl From<BanQuestion> for inner::BanQuestion {
    fn from(released: BanQuestion) -> Self {
        match released {
            BanQuestion::Ban { whom, reason, seconds, yes } => Self::Ban { whom: whom.into(), reason, seconds, yes },
            BanQuestion::Bans { limit } => Self::Bans { limit },
            BanQuestion::Unban { whom } => Self::Unban { whom: whom.into() },
        }
    }
}

impl From<Banned> for inner::Banned {
    fn from(released: Banned) -> Self {
        let Banned { client_id, user, address } = released;
        Self { client_id, user, address }
    }
}

impl From<ClientQuestion> for inner::ClientQuestion {
    fn from(released: ClientQuestion) -> Self {
        match released {
            ClientQuestion::Top(it) => Self::Top(it),
            ClientQuestion::Refusals(it) => Self::Refusals(it),
        }
    }
}

impl From<ImportArguments> for inner::ImportArguments {
    fn from(released: ImportArguments) -> Self {
        let ImportArguments { files, source } = released;
        Self { files: files.map(Into::into), source }
    }
}

impl From<ImportFiles> for inner::ImportFiles {
    fn from(released: ImportFiles) -> Self {
        match released {
            ImportFiles::Emqx(it) => Self::Emqx(it),
            ImportFiles::Mosquitto(it) => Self::Mosquitto(it),
            ImportFiles::MosquittoConf(it) => Self::MosquittoConf(it),
        }
    }
}

impl From<MonitoringQuestion> for inner::MonitoringQuestion {
    fn from(released: MonitoringQuestion) -> Self {
        match released {
            MonitoringQuestion::Events { since, kind, follow, seconds, limit } => {
                Self::Events { since, kind, follow, seconds, limit }
            }
            MonitoringQuestion::History { since } => Self::History { since },
        }
    }
}

impl From<QueueQuestion> for inner::QueueQuestion {
    fn from(released: QueueQuestion) -> Self {
        match released {
            QueueQuestion::List => Self::List,
            QueueQuestion::Show { name } => Self::Show { name },
            QueueQuestion::Declare(it) => Self::Declare(Box::new((*it).into())),
            QueueQuestion::Delete { name, discard } => Self::Delete { name, discard, yes: false },
            QueueQuestion::Peek { name, group, since, limit } => {
                PeekArguments { name, group, since, limit, selection: Selection::default() }.into()
            }
            QueueQuestion::Purge { name, group } => Self::Purge { name, group, yes: false },
            QueueQuestion::Redrive { name } => Self::Redrive { name },
            QueueQuestion::Seek { name, group, to, discard } => Self::Seek { name, group, to, discard },
        }
    }
}

impl From<DeclareArguments> for inner::DeclareArguments {
    fn from(released: DeclareArguments) -> Self {
        let DeclareArguments { name, file, flags, discard } = released;
        Self { name, file, flags: flags.into(), discard }
    }
}

impl From<DeclarationFlags> for inner::DeclarationFlags {
    fn from(released: DeclarationFlags) -> Self {
        let DeclarationFlags {
            filter,
            dead_letters,
            group,
            dead_letter_queue,
            metadata,
            partitions,
            messages_max,
            bytes_max,
            overflow,
            keep_seconds,
        } = released;
        Self {
            filter,
            dead_letters,
            group,
            dead_letter_queue,
            metadata,
            partitions,
            messages_max,
            bytes_max,
            overflow,
            keep_seconds,
        }
    }
}

impl From<SessionAction> for inner::SessionAction {
    fn from(released: SessionAction) -> Self {
        match released {
            SessionAction::Peek { client_id, id, limit } => Self::Peek { client_id, id, limit },
            SessionAction::Drop { client_id, id, yes } => Self::Drop { client_id, id, yes },
            SessionAction::Purge { client_id, yes } => Self::Purge { client_id, yes },
            SessionAction::End { client_id, yes } => Self::End { client_id, yes },
            SessionAction::Prune { absent_for, client_id, dry_run, yes } => {
                Self::Prune { absent_for, client_id, dry_run, yes }
            }
        }
    }
}

impl From<EncodedQuestion> for inner::Question {
    fn from(released: EncodedQuestion) -> Self {
        match released {
            EncodedQuestion::Own(OwnSubcommand::Bridges) => Self::Bridges,
            EncodedQuestion::Own(OwnSubcommand::Quotas) => Self::Quotas,
            EncodedQuestion::Own(OwnSubcommand::Follow { topic, publisher, limit }) => {
                Self::Follow { topic, publisher, limit }
            }
            EncodedQuestion::Reject(Rejection { name, group, id }) => {
                Self::Queue(inner::QueueQuestion::Reject { name, group, id })
            }
            EncodedQuestion::Peek(it) => Self::Queue(it.into()),
        }
    }
}

impl From<PeekArguments> for inner::QueueQuestion {
    fn from(released: PeekArguments) -> Self {
        let PeekArguments { name, group, since, limit, selection: Selection { topic, publisher } } = released;
        Self::Peek(inner::PeekArguments { name, group, since, limit, topic, publisher })
    }
}

/// The question with `--yes`.
fn confirmed(mut question: inner::Question) -> inner::Question {
    use inner::QueueQuestion::{Delete, Purge};
    if let inner::Question::Disconnect { yes, .. } | inner::Question::Queue(Delete { yes, .. } | Purge { yes, .. }) =
        &mut question
    {
        *yes = true;
    }
    question
}
