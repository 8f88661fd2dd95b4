//! Mosquitto's plugin for dynamic security. Its clients and roles become stored users, which only a running cluster can take, so the import
//! names the command for them.

use serde_json::Value;

use super::Translation;
use super::settings::Setting;
use crate::translation::{for_shell, may_exist};

/// Says how the users in the plugin's file come along.
pub(super) fn name_command(file: &Setting, translation: &mut Translation<'_>) {
    let path = translation.path(file);
    let path = if may_exist(&path) { path.display().to_string() } else { file.value.clone() };
    let words = format!("user import {}", for_shell(&path));
    let way = match translation.writes_folder() {
        true => translation.with_ctl(&words),
        false => format!("with `kubectl port-forward` to the admin port, run `mqtt-broker ctl {words}`"),
    };
    translation
        .note(file, &format!("turns on stored users, and nobody of that file can log in until you import it: {way}"));
}

/// Names the `allow_anonymous true` of a listener with this plugin, which admits no anonymous clients here.
pub(super) fn refuse_anonymous(setting: &Setting, file: &Setting, translation: &mut Translation<'_>) {
    let content = translation.read(file).ok().and_then(|text| text.parse::<Value>().ok());
    let gives_no_rights = content.is_some_and(|content| {
        let by_default = ["publishClientSend", "subscribe"].map(|access| &content["defaultACLAccess"][access]);
        content["anonymousGroup"].is_null() && by_default.iter().all(|allows| **allows != true)
    });
    if gives_no_rights {
        translation.note(setting, "has no effect: dynamic security gives anonymous clients no topics");
    } else {
        translation.leave_out(setting, "stored users have no anonymous group; give those clients a user");
    }
}
