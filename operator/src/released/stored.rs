//! The released `MqttBroker` as the API server holds it.

use std::{borrow::Cow, sync::Arc};

use k8s_openapi::{NamespaceResourceScope, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::Resource;
use serde::{Deserialize, Deserializer};

use super::resources::MqttBroker;
use crate::broker::stored::{Unreadable, read};

/// A resource that was read, or why it can't be.
#[derive(Clone, Debug)]
pub enum Stored {
    /// It was read.
    Readable(Arc<MqttBroker>),
    /// It can't be read.
    Unreadable(Arc<Unreadable>),
}

impl<'de> Deserialize<'de> for Stored {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(read::<MqttBroker, D>(deserializer)?.map_or_else(Self::Unreadable, Self::Readable))
    }
}

impl Resource for Stored {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind(_: &()) -> Cow<'_, str> {
        MqttBroker::kind(&())
    }

    fn group(_: &()) -> Cow<'_, str> {
        MqttBroker::group(&())
    }

    fn version(_: &()) -> Cow<'_, str> {
        MqttBroker::version(&())
    }

    fn plural(_: &()) -> Cow<'_, str> {
        MqttBroker::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        match self {
            Self::Readable(broker) => &broker.metadata,
            Self::Unreadable(unreadable) => &unreadable.metadata,
        }
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        match self {
            Self::Readable(broker) => &mut Arc::make_mut(broker).metadata,
            Self::Unreadable(unreadable) => &mut Arc::make_mut(unreadable).metadata,
        }
    }
}
