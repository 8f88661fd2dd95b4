//! The command that frees the space of a store. Health, the metrics and the operator all name the same one.

use super::{HolderKind, LargeHolder, Outlook};

/// A longer argument would not fit into a finding. A name that a node has shortened is longer, so no command has one.
const ARGUMENT_BYTES_MAX: usize = 250;
/// Sessions are many if the largest has less than one part in so many of them all, or if more than so many are alike.
const FEW_SESSIONS_MAX: usize = 4;
/// Holders are alike if they differ by less than one part in so many.
const ALIKE_PARTS: u64 = 8;

impl Outlook {
    /// What to do about the largest holder, as a clause, and the arguments of `ctl` that do it, quoted for a shell. Each command that
    /// deletes something asks first.
    pub fn remedy(&self) -> (&'static str, String) {
        self.remedy_for(true)
    }

    /// The same for a reader who may or may not see client ids.
    pub fn remedy_for(&self, names_clients: bool) -> (&'static str, String) {
        let list_sessions = || ("find the largest sessions", "sessions --sort queued_bytes".to_owned());
        let mut holders = self.largest_holders();
        holders.retain(|holder| holder.kind != HolderKind::User);
        let largest_bytes = holders.first().map_or(0, |holder| holder.bytes);
        holders.retain(|holder| holder.bytes >= largest_bytes - largest_bytes / ALIKE_PARTS);
        // Queues that get the same messages overtake each other all the time.
        let Some(LargeHolder { kind, name, .. }) = holders.iter().min_by_key(|holder| &holder.name) else {
            return list_sessions();
        };
        let session_bytes = self.contents.as_ref().map_or(0, |contents| contents.session_bytes);
        let are_many = largest_bytes < session_bytes / FEW_SESSIONS_MAX as u64
            || holders.iter().filter(|holder| holder.kind == HolderKind::Session).count() > FEW_SESSIONS_MAX;
        match (kind, argument(name)) {
            _ if are_many => (
                "delete the sessions that have been away for a time of your choice",
                "session prune --absent-for 1d".to_owned(),
            ),
            (HolderKind::Session, Some(id)) if names_clients => {
                ("delete a session that nobody needs", format!("session end {id}"))
            }
            (HolderKind::MessageQueue, Some(name)) => ("give up a queue's messages", format!("queue purge {name}")),
            (HolderKind::RetainedMessages, _) => ("find retained messages to delete", "retained".to_owned()),
            (HolderKind::Wills, _) => ("find clients with wills to disconnect", "clients".to_owned()),
            _ => list_sessions(),
        }
    }
}

/// A name as the last argument of a command. The result is printable ASCII without backticks and double quotes, so that terminals,
/// sentences and labels leave it as it is.
fn argument(name: &str) -> Option<String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/@".contains(&byte);
    let is_literal = |byte: u8| matches!(byte, b' '..=b'~') && !br#"'"`\"#.contains(&byte);
    let escaped = |byte: u8| if is_literal(byte) { char::from(byte).to_string() } else { format!("\\{byte:03o}") };
    let word = match name.bytes() {
        bytes if bytes.clone().all(is_plain) => name.to_owned(),
        bytes if bytes.clone().all(is_literal) => format!("'{name}'"),
        bytes => format!("$'{}'", String::from_iter(bytes.map(escaped))),
    };
    let end_of_flags = if name.starts_with('-') { "-- " } else { "" };
    (1..=ARGUMENT_BYTES_MAX).contains(&word.len()).then(|| format!("{end_of_flags}{word}"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::HolderKind::{MessageQueue, RetainedMessages, Session, User};
    use super::*;
    use crate::node::Contents;

    fn command(session_bytes: u64, holders: &[(HolderKind, &str, u64)]) -> String {
        let holder = |&(kind, name, bytes): &(_, &str, _)| LargeHolder { kind, name: name.to_owned(), bytes };
        let largest_holders = holders.iter().map(holder).collect();
        let contents = Some(Contents { session_bytes, largest_holders, ..Contents::default() });
        Outlook { contents, ..Outlook::default() }.remedy().1
    }

    #[test]
    fn the_command_fits_what_holds_the_space() {
        assert_eq!(command(100, &[(User, "fleet", 100), (Session, "b", 70), (Session, "a", 30)]), "session end b");
        assert_eq!(command(100, &[(Session, "b", 51), (Session, "a", 49)]), "session end a", "they are alike");
        assert_eq!(command(10, &[(MessageQueue, "jobs", 90), (Session, "a", 10)]), "queue purge jobs");
        assert_eq!(command(0, &[(RetainedMessages, "", 90)]), "retained");
        let prune = "session prune --absent-for 1d";
        assert_eq!(command(100, &[(MessageQueue, "jobs", 9), (Session, "a", 2)]), prune);
        assert_eq!(command(100, &[(Session, "of one shard", 100); 5]), prune);
        let list = "sessions --sort queued_bytes";
        assert_eq!(command(100, &[]), list);
        assert_eq!(command(100, &[(Session, &"x".repeat(ARGUMENT_BYTES_MAX + 1), 100)]), list);
    }

    #[test]
    fn a_shell_passes_any_client_id_on_as_it_is() {
        for id in ["pump-7", "a  b", "it's", "$(echo a) `echo b` $HOME", "*;#~!", "\"\\n\n7", "küche\u{202e}", "--yes"]
        {
            let argument = argument(id).unwrap();
            assert!(argument.bytes().all(|byte| matches!(byte, b' '..=b'~') && !b"`\"".contains(&byte)), "{argument}");
            let printed = Command::new("bash").args(["-c", &format!("printf '<%s>' {argument}")]).output().unwrap();
            let end_of_flags = if id == "--yes" { "<-->" } else { "" };
            assert_eq!(String::from_utf8(printed.stdout).unwrap(), format!("{end_of_flags}<{id}>"));
        }
    }
}
