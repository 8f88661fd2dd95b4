//! What Raft promises, looked at in all replicas together: one leader in a term, and equal states after the same entries.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use mqtt_model::identity::{GroupId, NodeId};
use mqtt_replication::{Observation, observe};

/// What the replicas of one world have reported.
#[derive(Clone, Default)]
pub(crate) struct Replicas(Rc<RefCell<Reports>>);

#[derive(Default)]
struct Reports {
    leaders: BTreeMap<(GroupId, u64), NodeId>,
    states: BTreeMap<(GroupId, u64), (NodeId, u32)>,
    violations: Vec<String>,
}

impl Replicas {
    /// Observes the replicas that run in this thread from now on.
    pub(crate) fn observe() -> Replicas {
        let replicas = Replicas::default();
        let reports = replicas.0.clone();
        observe(move |node, group, observation| reports.borrow_mut().take(node, group, observation));
        replicas
    }

    /// Panics if two replicas disagreed.
    pub(crate) fn check(&self) {
        let reports = self.0.borrow();
        assert!(reports.violations.is_empty(), "replicas disagree: {:#?}", reports.violations);
    }
}

impl Reports {
    fn take(&mut self, node: NodeId, group: GroupId, observation: Observation) {
        match observation {
            Observation::Leads { term } => {
                let known = *self.leaders.entry((group, term)).or_insert(node);
                if known != node {
                    self.violations.push(format!("{group}: nodes {known} and {node} lead in term {term}"));
                }
            }
            Observation::Applied { index, checksum } => {
                let (known, of_known) = *self.states.entry((group, index)).or_insert((node, checksum));
                if checksum != of_known {
                    self.violations.push(format!("{group}: nodes {known} and {node} differ after entry {index}"));
                }
            }
        }
    }
}
