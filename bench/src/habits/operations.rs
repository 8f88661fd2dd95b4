//! The operations. A variation of one is a row of [`ALL`], and a new kind is a function below it.

use std::pin::Pin;

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::client::Client;
use super::manner::Transport::{Tls, WebSocket};
use super::manner::{Manner, PLAIN};
use super::packets::{self, ECHO_LEVEL, Will};
use crate::admin_api;
use crate::loopback::socket_of;
use crate::wire::{self, PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL, SUBACK, UNSUBACK};

const STORED: Manner = Manner { is_persistent: true, ..PLAIN };
const PICTURE: Manner = Manner { payload_bytes: 200_000, ..STORED };

/// In the order in which they run. Large messages come late, since a broker goes on writing after them. The operations with users come
/// last, since the brokers are started again for them.
pub(super) const ALL: &[Operation] = &[
    row("visit", |client| Box::pin(visit(client)), PLAIN),
    row("wake", |client| Box::pin(wake(client)), PLAIN),
    row("reply-topic", |client| Box::pin(reply_topic(client)), PLAIN),
    row("retain", |client| Box::pin(retain(client)), PLAIN),
    row("echo", |client| Box::pin(echo(client)), STORED),
    row("qos2-echo", |client| Box::pin(echo(client)), Manner { qos: 2, ..STORED }),
    row("properties-echo", |client| Box::pin(echo(client)), Manner { is_mqtt_5: true, ..STORED }),
    row("will-leave", |client| Box::pin(leave_with_will(client)), PLAIN),
    row("will-drop", |client| Box::pin(drop_with_will(client)), PLAIN),
    row("tls-visit", |client| Box::pin(visit(client)), Manner { transport: Tls, ..PLAIN }),
    row("tls-echo", |client| Box::pin(echo(client)), Manner { transport: Tls, ..STORED }),
    row("ws-visit", |client| Box::pin(visit(client)), Manner { transport: WebSocket, ..PLAIN }),
    row("ws-echo", |client| Box::pin(echo(client)), Manner { transport: WebSocket, ..STORED }),
    row("post", |client| Box::pin(post(client)), Manner { is_ours_only: true, ..STORED }),
    row("picture", |client| Box::pin(echo(client)), PICTURE),
    row("tls-picture", |client| Box::pin(echo(client)), Manner { transport: Tls, ..PICTURE }),
    // Debian's Mosquitto 2.0.11 reads a large frame at about 40 kB a second, so one message would outlast the turn.
    row("ws-picture", |client| Box::pin(echo(client)), Manner { transport: WebSocket, is_ours_only: true, ..PICTURE }),
    row("post-picture", |client| Box::pin(post(client)), Manner { is_ours_only: true, ..PICTURE }),
    row("acl-visit", |client| Box::pin(visit(client)), Manner { has_users: true, ..PLAIN }),
    row("acl-echo", |client| Box::pin(echo(client)), Manner { has_users: true, ..STORED }),
];

pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) step: Step,
    pub(super) manner: Manner,
}

/// Does the operation once.
pub(super) type Step = for<'c> fn(&'c mut Client) -> Pin<Box<dyn Future<Output = Result<()>> + 'c>>;

const fn row(name: &'static str, step: Step, manner: Manner) -> Operation {
    Operation { name, step, manner }
}

/// A new device connects, publishes a message that nobody wants, and leaves.
async fn visit(client: &mut Client) -> Result<()> {
    let device = client.way.new_device();
    let mut connection = client.way.connect(&device, false, None).await?;
    connection.ask(&packets::publish(&client.way.manner, &device, "up", &client.payload), PUBACK).await?;
    connection.leave().await
}

/// A device with a persistent session connects, subscribes as it did before, and leaves.
async fn wake(client: &mut Client) -> Result<()> {
    let mut connection = client.way.connect(&client.sleeper, true, None).await?;
    connection.ask(&packets::subscribe(&client.way.manner, &client.sleeper.topic("down")), SUBACK).await?;
    connection.leave().await
}

/// The client subscribes to a new topic, and unsubscribes.
async fn reply_topic(client: &mut Client) -> Result<()> {
    let topic = format!("{}/{:x}", client.device.topic("reply"), rand::random::<u64>());
    client.connection.ask(&packets::subscribe(&client.way.manner, &topic), SUBACK).await?;
    client.connection.ask(&packets::unsubscribe(&client.way.manner, &topic), UNSUBACK).await
}

/// The client replaces its retained message.
async fn retain(client: &mut Client) -> Result<()> {
    let mut publish = packets::publish(&client.way.manner, &client.device, "state", &client.payload);
    publish[0] |= wire::RETAIN;
    client.connection.ask(&publish, PUBACK).await
}

/// The client publishes to its own subscription.
async fn echo(client: &mut Client) -> Result<()> {
    let manner = &client.way.manner;
    let answers: &[u8] = if manner.qos == 2 { &[PUBREC, PUBCOMP, PUBLISH, PUBREL] } else { &[PUBACK, PUBLISH] };
    client.connection.send(&packets::publish(manner, &client.device, ECHO_LEVEL, &client.payload)).await?;
    client.connection.expect(answers, &client.payload).await
}

/// A new device connects with a will for the client's subscription, and leaves with a DISCONNECT.
async fn leave_with_will(client: &mut Client) -> Result<()> {
    let will = Will { topic: client.device.topic(ECHO_LEVEL), payload: &client.payload };
    let connection = client.way.connect(&client.way.new_device(), false, Some(will)).await?;
    connection.leave().await
}

/// The same device closes its connection without a DISCONNECT, and the client waits for the will.
async fn drop_with_will(client: &mut Client) -> Result<()> {
    let will = Will { topic: client.device.topic(ECHO_LEVEL), payload: &client.payload };
    drop(client.way.connect(&client.way.new_device(), false, Some(will)).await?);
    client.connection.expect(&[PUBLISH], &client.payload).await
}

/// A request to the admin API publishes to the client's subscription. Its connection is kept, if the server lets it.
async fn post(client: &mut Client) -> Result<()> {
    let (topic, qos) = (client.device.topic(ECHO_LEVEL), client.way.manner.qos);
    let body = format!(r#"{{"topic":"{topic}","qos":{qos},"payload_base64":"{}"}}"#, STANDARD.encode(&client.payload));
    let admin = admin_api::admin(client.way.node);
    let headers = format!("Host: {admin}\r\nContent-Length: {}", body.len());
    let mut stream = match client.admin.take() {
        Some(stream) => stream,
        None => socket_of(client.way.number)?.connect(admin).await?,
    };
    stream.write_all(format!("POST /api/v1/publish HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes()).await?;
    let mut answer = Vec::new();
    while !answer.ends_with(b"}") && stream.read_buf(&mut answer).await? > 0 {}
    let answer = String::from_utf8(answer)?;
    ensure!(answer.starts_with("HTTP/1.1 200"), "the admin API answered {answer:?}");
    client.admin = (!answer.contains("connection: close")).then_some(stream);
    client.connection.expect(&[PUBLISH], &client.payload).await
}
