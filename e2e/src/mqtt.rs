//! A client of MQTT 3.1.1 at QoS 1 that takes one step at a time, and fails if anything else happens. Its caller limits the time.

use anyhow::{Result, bail};
use mqtt_client::{
    Connection, Credentials, Event, Message, Options, QoS, ReasonCode, Subscription, Transport, Version,
};

/// User name and password.
pub type User<'a> = (&'a str, &'a str);

/// The options of a client. How long a broker keeps a persistent session of 3.1.1 is its own decision.
pub fn options(client_id: &str, clean_session: bool) -> Options {
    Options {
        version: Version::V3_1_1,
        client_id: client_id.to_owned(),
        session_expiry_seconds: if clean_session { 0 } else { u32::MAX },
        keep_alive_seconds: 30,
        timeout: std::time::Duration::from_secs(30),
        ..Options::default()
    }
}

/// The credentials of a user, if there is one.
pub fn credentials(user: Option<User<'_>>) -> Credentials {
    let (user_name, password) = user.map(|(name, password)| (name.into(), password.into())).unzip();
    Credentials { user_name, password, authentication: None }
}

/// Connects with a clean session.
pub async fn open(user: Option<User<'_>>, stream: impl Transport, client_id: &str) -> Result<Connection> {
    Ok(Connection::open(stream, &options(client_id, true), &credentials(user)).await?)
}

/// Subscribes, and waits for SUBACK.
pub async fn subscribe(connection: &mut Connection, filter: &str) -> Result<()> {
    connection.subscribe(&[Subscription::new(filter, QoS::AtLeastOnce)])?;
    match next(connection).await? {
        Event::Subscribed { granted: Ok(granted), .. } if granted == [QoS::AtLeastOnce] => Ok(()),
        other => bail!("the broker answered SUBSCRIBE with {other:?}"),
    }
}

/// Publishes, and waits for PUBACK.
pub async fn publish(connection: &mut Connection, topic: &str, payload: &str) -> Result<()> {
    connection.publish(Message::new(topic, payload.to_owned(), QoS::AtLeastOnce), ())?;
    match next(connection).await? {
        Event::Published((), Ok(_)) => Ok(()),
        other => bail!("the broker answered PUBLISH with {other:?}"),
    }
}

/// The next message. Its acknowledgement is sent with the next step.
pub async fn receive(connection: &mut Connection) -> Result<Message> {
    match next(connection).await? {
        Event::Message(message, receipt) => {
            connection.acknowledge(receipt, ReasonCode::SUCCESS);
            Ok(message)
        }
        other => bail!("instead of a message came {other:?}"),
    }
}

/// The next event that is no PINGRESP.
pub async fn next<T>(connection: &mut Connection<T>) -> Result<Event<T>> {
    loop {
        match connection.next().await? {
            Event::Pong => {}
            event => return Ok(event),
        }
    }
}
