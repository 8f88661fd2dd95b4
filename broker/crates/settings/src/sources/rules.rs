//! Rules for topics as a source. They have no CEL, whose estimated cost would grow with their greatest number.

use std::collections::BTreeMap;

use mqtt_settings_macro::forms;

#[forms(broker)]
mod declaration {
    /// A rule, which applies if all of its conditions hold.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct RuleSettings {
        /// What the rule decides.
        ///
        /// What the rule does: `allow` or `deny`.
        /// Default: required.
        /// Reload: yes.
        pub permission: Permission,

        /// What the rule is about. Defaults to `All`.
        ///
        /// What it is about: `publish`, `subscribe` or `all`.
        /// Default: `all`.
        /// Reload: yes.
        #[file(default)]
        #[rendered(self.action.unwrap_or(RuleAction::All))]
        pub action: Option<RuleAction>,

        /// Topic filters, which may have placeholders. `eq X` stands for the very text X. Unset: every topic, also those that begin with `$`.
        ///
        /// Topic filters, with placeholders. `eq FILTER` is about just that text.
        /// Default: every topic, also those that begin with `$`.
        /// Reload: yes.
        pub topics: Option<Vec<String>>,

        /// The user name must be this.
        ///
        /// The rule applies only to this user name.
        /// Default: none.
        /// Reload: yes.
        pub username: Option<String>,

        /// The client id must be this.
        ///
        /// The rule applies only to this client id.
        /// Default: none.
        /// Reload: yes.
        pub clientid: Option<String>,

        /// The user name must contain a match of this regular expression.
        ///
        /// The rule applies only if this regular expression matches a part of the user name.
        /// Default: none.
        /// Reload: yes.
        pub username_re: Option<String>,

        /// The client id must contain a match of this regular expression.
        ///
        /// The same for the client id.
        /// Default: none.
        /// Reload: yes.
        pub clientid_re: Option<String>,

        /// The client must have one of these addresses, or be in one of these networks.
        ///
        /// The rule applies only to clients with one of these addresses or networks.
        /// Default: none.
        /// Reload: yes.
        pub ipaddr: Option<Vec<String>>,

        /// The login must have given the client these attributes.
        ///
        /// The rule applies only to clients whose login has brought these attributes.
        /// Default: none.
        /// Reload: yes.
        pub client_attrs: Option<BTreeMap<String, String>>,

        /// The QoS must be one of these.
        ///
        /// The rule applies only to these levels of QoS.
        /// Default: all.
        /// Reload: yes.
        #[schemars(inner(range(min = 0, max = 2)))]
        pub qos: Option<Vec<u8>>,

        /// The retain flag must be this.
        ///
        /// Of messages, the rule applies only to those with this RETAIN flag.
        /// Default: both.
        /// Reload: yes.
        pub retain: Option<bool>,
    }

    /// What a rule does.
    #[derive(Default)]
    pub enum Permission {
        Allow,
        #[default]
        Deny,
    }

    /// What a rule is about. `Publish` includes wills.
    #[derive(Default)]
    pub enum RuleAction {
        #[serde(alias = "pub")]
        Publish,
        #[serde(alias = "sub")]
        Subscribe,
        #[default]
        All,
    }
}

impl file::RuleSettings {
    /// A rule without conditions.
    pub fn new(permission: file::Permission, action: file::RuleAction, topics: Option<Vec<String>>) -> Self {
        Self { permission, action, topics, ..Self::default() }
    }
}
