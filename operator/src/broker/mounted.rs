//! Changed ConfigMaps and Secrets reach a pod when its node next looks after it, which may take a minute. A node looks at once after
//! any change of the pod, so pods whose brokers have not read the present files get an annotation.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use serde_json::json;

use crate::{
    broker::{config_files, names::FILES_ANNOTATION, observe::Observed},
    controller::Context,
    kubernetes::api_error,
};

/// When a node is asked again: what it mounts may still have been the old file.
const ASK_AGAIN: SignedDuration = SignedDuration::from_secs(3);
/// How often a node is asked for the same files. After that, they come when the node looks by itself.
const ASKS_MAX: u32 = 5;
/// Characters of a digest that tell files apart.
const MARK_CHARS: usize = 16;

/// The files that brokers are to have read.
pub(crate) struct Files<'a> {
    /// It has the configuration file of each pod.
    pub config_map: &'a ConfigMap,
    /// SHA-256 of the password file, if the operator makes it.
    pub users_sha256: Option<String>,
}

/// Has nodes bring the files to brokers that have not read them.
pub(crate) async fn hurry(files: &Files<'_>, observed: &Observed, context: &Context) {
    for (_, pod) in &observed.pods {
        let name = pod.name_any();
        let Some(read) = observed.reloads.get(&name) else { continue };
        let is_other = |read: &Option<String>, wanted: &str| read.as_ref().is_some_and(|read| read != wanted);
        let users = files.users_sha256.as_deref().filter(|wanted| is_other(&read.users_sha256, wanted));
        let config = config_files::sha256(config_files::of_pod(files.config_map, pod));
        let config = Some(config.as_str()).filter(|wanted| is_other(&read.config_sha256, wanted));
        let Some(unread) = users.or(config) else { continue };
        let before = pod.annotations().get(FILES_ANNOTATION).map(String::as_str);
        let Some(value) = next(before, &unread[..MARK_CHARS.min(unread.len())], (context.now)()) else { continue };
        let patch = json!({ "metadata": { "annotations": { FILES_ANNOTATION: value } } });
        if let Err(error) = context.merge(&**pod, patch).await {
            let error = api_error::in_words(&error);
            tracing::info!(name, error, "the node can't be asked to bring changed files, they come later");
        }
    }
}

/// The next value of the annotation (files, number, time), if the node is to be asked now.
fn next(before: Option<&str>, mark: &str, now: Timestamp) -> Option<String> {
    let mut parts = before.unwrap_or_default().split(' ');
    if parts.next() != Some(mark) {
        return Some(format!("{mark} 1 {now}"));
    }
    let asked: u32 = parts.next().and_then(|count| count.parse().ok()).unwrap_or(ASKS_MAX);
    let last: Option<Timestamp> = parts.next().and_then(|time| time.parse().ok());
    let is_over = last.is_none_or(|last| now.duration_since(last) >= ASK_AGAIN);
    (asked < ASKS_MAX && is_over).then(|| format!("{mark} {} {now}", asked + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::now;

    #[test]
    fn a_node_is_asked_a_few_times_for_the_same_files_and_anew_for_others() {
        let mut value = None;
        let mut asked = 0;
        for second in 0..60 {
            let now = now() + SignedDuration::from_secs(second);
            if let Some(next) = next(value.as_deref(), "a", now) {
                value = Some(next);
                asked += 1;
            }
        }
        assert_eq!(asked, ASKS_MAX);
        assert!(next(value.as_deref(), "b", now()).is_some());
        assert!(next(Some("a and something else"), "a", now()).is_none());
    }
}
