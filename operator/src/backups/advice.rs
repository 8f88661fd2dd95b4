//! The way from a loss to the newest verified backup, in words and commands. Deliberately absent: the files themselves, which only Jobs
//! can read, so a backup is known here only by its `MqttBackup`.

use kube::{Api, Client, api::ListParams};
use serde_json::{Value, json};

use super::{backup::is_verified, pod::location, presence::Claims};
use crate::{
    broker::names::Names,
    kubernetes::api_error,
    resources::{BEGIN_ANEW_ANNOTATION, MqttBackup, RestoreFrom},
};

/// After the token in the annotation: the cluster is to begin without a backup although there may be one.
const EMPTY_SUFFIX: &str = "-empty";

/// The newest verified backup of a broker, or why nobody knows whether there is one.
pub(crate) type Newest = Result<Option<Box<Verified>>, String>;

/// A backup that was read back and found whole.
#[derive(Clone, Debug)]
pub(crate) struct Verified {
    /// What restores it.
    from: RestoreFrom,
    /// Its location, time and size.
    words: String,
    /// The same of the newest backup of another cluster, which is the better one after a mistaken empty beginning.
    earlier: Option<String>,
}

/// What a cluster without data could begin with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Advice<'a> {
    /// `spec.restoreFrom`.
    pub named: Option<&'a RestoreFrom>,
    pub newest: &'a Newest,
}

/// Asks the API server, since the brokers' controller has no cache of backups.
pub(crate) async fn find_newest(names: &Names, client: &Client) -> Newest {
    let api: Api<MqttBackup> = Api::namespaced(client.clone(), &names.namespace);
    let backups = match api.list(&ListParams::default()).await {
        Ok(backups) => backups,
        // The kind is not installed.
        Err(kube::Error::Api(status)) if status.code == 404 => return Ok(None),
        Err(error) => return Err(api_error::in_words(&error)),
    };
    let (mut present, mut claims) = (Vec::new(), Claims::default());
    for backup in backups.into_iter().filter(|one| one.spec.broker_ref.name == names.broker && is_verified(one)) {
        // Its claim may have gone together with those of the brokers, a moment ago.
        if claims.is_available(&backup, client).await.map_err(|error| api_error::in_words(&error))? {
            present.push(backup);
        }
    }
    let verified = present.into_iter().filter_map(|MqttBackup { spec, status, .. }| {
        let status = status?;
        let (time, file) = (status.time?.0, status.file?);
        let size = status.size.map(|size| format!(" ({size})")).unwrap_or_default();
        let words = format!("{} of {time}{size}", location(&spec.destination, &file));
        let identity = spec.encryption.and_then(|encryption| encryption.identity);
        let from = RestoreFrom { source: spec.destination, file, identity, job: spec.job };
        Some((time, status.cluster, from, words))
    });
    let mut verified: Vec<_> = verified.collect();
    verified.sort_by_key(|(time, ..)| *time);
    let Some((_, cluster, from, words)) = verified.pop() else { return Ok(None) };
    let earlier = verified.into_iter().rfind(|(_, of, ..)| of.is_some() && *of != cluster).map(|(.., words)| words);
    Ok(Some(Box::new(Verified { from, words, earlier })))
}

impl Advice<'_> {
    /// Whether this value of the annotation gives up the cluster with this token. Where there may be a backup, the token alone waits for
    /// `restoreFrom`, so that the two can be set in any order.
    pub(crate) fn gives_up(&self, annotation: &str, token: &str) -> bool {
        annotation.strip_suffix(EMPTY_SUFFIX) == Some(token) || annotation == token && !self.leaves_backup_unused()
    }

    /// Whether the resource names a backup, and no newer one is known.
    pub(crate) fn names_newest(&self) -> bool {
        self.named.is_some() && self.newest.is_ok() && self.passed_over().is_none()
    }

    /// Says so if the resource names another backup than the newest.
    pub(super) fn passed_over(&self) -> Option<String> {
        // A copy of the file at another place is as good.
        let (named, newest) = self.named.zip(self.known()).filter(|(named, newest)| named.file != newest.from.file)?;
        Some(format!("{}, which is not the newest verified backup: that is {}", naming(named), newest.words))
    }

    /// The ways to begin anew, the best first. Each command has a line of its own, and the annotation is the last word.
    pub(crate) fn after_total_loss(&self, Names { broker, namespace }: &Names, token: &str) -> String {
        let resource = format!("-n {namespace} mqb/{broker}");
        let search = "If `kubectl mqtt backup list` finds one, name it in spec.restoreFrom first.";
        let best = match self.newest {
            Ok(Some(newest)) => {
                let patch = self.patch(&newest.from, token).to_string().replace('\'', r"'\''");
                let command = format!("kubectl patch {resource} --type=merge -p '{patch}'");
                let earlier =
                    newest.earlier.as_ref().map(|words| format!("\nThe last of an earlier cluster is {words}."));
                let earlier = earlier.unwrap_or_default();
                format!("The newest verified backup is {}. To restore it:\n{command}{earlier}", newest.words)
            }
            Ok(None) => format!("No MqttBackup tells of a verified backup. {search}"),
            Err(why) => format!("The MqttBackups can't be read, so no backup is known ({why}). {search}"),
        };
        let other = match self.named {
            None => "To give up all sessions and messages instead".to_owned(),
            Some(named) => {
                let stale = self.passed_over().map_or("", |_| ", which is not the newest verified backup");
                format!("{}{stale}. To restore that file (remove the field to begin empty)", naming(named))
            }
        };
        let suffix = if self.leaves_backup_unused() { EMPTY_SUFFIX } else { "" };
        format!("{best}\n{other}:\nkubectl annotate {resource} --overwrite {BEGIN_ANEW_ANNOTATION}={token}{suffix}")
    }

    /// The backup as a second choice, for a cluster that has some of its data.
    pub(crate) fn after_partial_loss(&self, in_database: bool) -> Option<String> {
        let (newest, how) = (&self.known()?.words, starting_over(in_database));
        Some(format!("if that is too much, the newest verified backup is {newest}: to go back to it, {how}"))
    }

    fn known(&self) -> Option<&Verified> {
        self.newest.as_ref().ok()?.as_deref()
    }

    fn leaves_backup_unused(&self) -> bool {
        self.named.is_none() && !matches!(self.newest, Ok(None))
    }

    /// The merge patch that names a backup and gives up the cluster.
    fn patch(&self, from: &RestoreFrom, token: &str) -> Value {
        // A backup that was encrypted to recipients names no identity, so that of the resource stays.
        let mut wanted = json!(from);
        remove_others(&mut wanted["source"], &json!(self.named)["source"]);
        json!({ "metadata": { "annotations": { BEGIN_ANEW_ANNOTATION: token } }, "spec": { "restoreFrom": wanted } })
    }
}

/// How a person gets from a cluster with data to one that takes a backup.
pub(super) fn starting_over(in_database: bool) -> String {
    let data = if in_database { "data in the database" } else { "volume claims" };
    format!("delete the {data} and the pods of all brokers, and follow the message of VolumesLost")
}

fn naming(named: &RestoreFrom) -> String {
    format!("spec.restoreFrom names {}", location(&named.source, &named.file))
}

/// Has a merge patch remove the fields of `present` that it does not set.
fn remove_others(patch: &mut Value, present: &Value) {
    let (Some(patch), Some(present)) = (patch.as_object_mut(), present.as_object()) else { return };
    for (key, value) in present {
        remove_others(patch.entry(key).or_insert(Value::Null), value);
    }
}
