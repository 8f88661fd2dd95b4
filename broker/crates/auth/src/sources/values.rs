//! What the placeholders of a template stand for.

use std::borrow::Cow;

use super::{Placeholder, Subject, Template};
use crate::{Action, TopicRequest};

/// The values for placeholders.
#[derive(Clone, Copy)]
pub(crate) struct Values<'a> {
    pub subject: &'a Subject,
    pub password: Option<&'a str>,
    pub request: Option<TopicRequest<'a>>,
}

impl<'a> Values<'a> {
    pub(crate) fn of(subject: &'a Subject) -> Values<'a> {
        Values { subject, password: None, request: None }
    }

    /// The text with these values. A missing one is empty.
    pub(crate) fn render(self, template: &Template) -> Cow<'_, str> {
        template.render_with(|placeholder| Some(self.get(placeholder).unwrap_or_default())).unwrap_or_default()
    }

    pub(crate) fn get(self, placeholder: &Placeholder) -> Option<Cow<'a, str>> {
        let Values { subject, password, request } = self;
        let by_action = |publish: &'static str, subscribe, read| {
            request.map(|request| match request.action {
                Action::Publish => publish,
                Action::Subscribe | Action::Join => subscribe,
                Action::Read | Action::Receive => read,
            })
        };
        Some(match placeholder {
            Placeholder::User => subject.user.as_deref()?.into(),
            Placeholder::Username => subject.username.as_deref()?.into(),
            Placeholder::ClientId => (&*subject.client_id).into(),
            Placeholder::PeerHost => subject.ip()?.to_string().into(),
            Placeholder::PeerPort => subject.address?.port().to_string().into(),
            Placeholder::PeerName => subject.address?.to_string().into(),
            Placeholder::CommonName => subject.certificate.as_ref()?.common_name.as_str().into(),
            Placeholder::CertificateSubject => subject.certificate.as_ref()?.subject.as_str().into(),
            Placeholder::ProtocolName => if subject.protocol_level == 3 { "MQIsdp" } else { "MQTT" }.into(),
            Placeholder::ProtocolLevel => subject.protocol_level.to_string().into(),
            Placeholder::Mountpoint => "".into(),
            Placeholder::Zone => "default".into(),
            Placeholder::Attribute(name) => subject.attribute(name)?.into(),
            Placeholder::Password => password?.into(),
            Placeholder::Topic => request?.topic.into(),
            Placeholder::Action => by_action("publish", "subscribe", "subscribe")?.into(),
            Placeholder::Access => by_action("2", "1", "1")?.into(),
            Placeholder::Acc => by_action("2", "4", "1")?.into(),
            Placeholder::Qos => (request?.qos as u8).to_string().into(),
            Placeholder::Retain => request?.retain.to_string().into(),
        })
    }
}
