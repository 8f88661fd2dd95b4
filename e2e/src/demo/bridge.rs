//! The last step of the demo: a message queue, and a bridge that carries its messages on. The demo has no database, so the bridge's target
//! is the same broker, under another prefix.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;

use super::FOUND_DEADLINE;
use crate::backlog::{self, AbsentReader};
use crate::cluster::Cluster;
use crate::command::Program;
use crate::installation::{BROKER, NAMESPACE};
use crate::progress::Progress;
use crate::service::Endpoint;
use crate::wait;

const STEP: &str = "A message queue, and a bridge that carries its messages on";
const MESSAGES: usize = 1000;

/// With an `MqttBridge`, which is deleted afterwards.
pub(super) async fn as_resource(cluster: &Cluster, endpoint: &Endpoint, progress: &mut Progress) -> Result<()> {
    progress.step(STEP);
    let manifest = format!(
        r#"apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: {{ name: archive }}
spec:
  brokerRef: {{ name: {BROKER} }}
  from: {{ filters: ["meters/#"] }}
  to:
    mqtt: {{ url: "mqtt://{BROKER}:1883", user: mqtt, passwordSecret: {{ name: {BROKER}-user }}, addPrefix: archive/ }}
"#
    );
    let kubectl = |words: &str| cluster.kubectl(["-n", NAMESPACE]).args(words.split(' '));
    let reader = AbsentReader::leave(endpoint, "archive").await?;
    progress.say("kubectl apply:");
    progress.quote(&manifest);
    kubectl("apply -f -").input(manifest).output().await?;
    wait::until("the bridge is ready", FOUND_DEADLINE, async || {
        let condition = kubectl("get mqttbridge/archive -o jsonpath={.status.conditions[0]}").output().await?;
        Ok(wait::seen(condition.contains(r#""status":"True""#), || condition.clone()))
    })
    .await?;
    progress.say("the operator has made a queue, a user and a pod for it; kubectl get mqttqueue,mqttbridge:");
    progress.quote(&kubectl("get mqttqueue,mqttbridge").output().await?);
    backlog::publish(endpoint, "meters", MESSAGES).await?;
    all_arrive(reader, progress).await?;
    kubectl("delete mqttbridge/archive").output().await.map(drop)
}

/// With the programs in this folder, and the broker that has this admin address.
pub(super) async fn as_process(
    programs: &Path,
    admin: SocketAddr,
    endpoint: &Endpoint,
    progress: &mut Progress,
) -> Result<()> {
    progress.step(STEP);
    let ctl = |words: &str| {
        Program::new(programs.join(super::programs::BROKER))
            .args(["ctl", "--admin", &admin.to_string()])
            .args(words.split(' '))
    };
    let declare = "queue declare meters --filter meters/# --group archive";
    progress.say(format!("mqtt-broker ctl {declare}"));
    ctl(declare).output().await?;
    let reader = AbsentReader::leave(endpoint, "archive").await?;
    backlog::publish(endpoint, "meters", MESSAGES).await?;
    progress.say(format!("{MESSAGES} messages wait for the bridge; mqtt-broker ctl queue list:"));
    progress.quote(&ctl("queue list").output().await?);

    let (url, file) = (format!("mqtt://{}", endpoint.address), tempfile::NamedTempFile::new()?);
    let config = format!(
        "broker: {{ url: \"{url}\" }}\nfrom: {{ queue: meters, group: archive }}\nto: {{ mqtt: {{ url: \"{url}\", clientId: archive-out, addPrefix: archive/ }} }}\n"
    );
    std::fs::write(&file, &config)?;
    progress.say("mqtt-bridge --config bridge.yaml, with:");
    progress.quote(&config);
    let _bridge =
        Program::new(programs.join(super::programs::BRIDGE)).args(["--config"]).args([file.path()]).spawn()?;
    all_arrive(reader, progress).await
}

async fn all_arrive(reader: AbsentReader<'_>, progress: &Progress) -> Result<()> {
    reader.catch_up(MESSAGES).await?;
    progress.say(format!("the bridge has carried all {MESSAGES} messages from meters/# to archive/meters/#"));
    Ok(())
}
