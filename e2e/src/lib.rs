//! A local Kubernetes cluster of three nodes, the demo, and everything that the end-to-end tests need.
//!
//! [`demo`] runs the demo; an [`installation`] is the operator and the example on a [`cluster`]; a [`resource`] is any
//! `MqttBroker`; [`backlog`] and [`mosquitto`] are clients that count messages, like the ledger of `mqtt-drill`; [`command`] and
//! [`wait`] are the tools for all of these.
//!
//! Deliberately absent: the code of the broker and the operator. The tests use them like users do, through their
//! images, the chart, `kubectl` and sockets.

pub mod demo;

pub mod installation;
pub mod resource;

pub mod cluster;
pub mod kind;

pub mod audit;
pub mod backlog;
pub mod mosquitto;

pub mod mqtt;
pub mod service;
pub mod web_socket;

pub mod command;
pub mod documents;
pub mod progress;
pub mod wait;
pub mod walk;
