use super::*;

/// A file in which each user's hash has these iterations. No hash is computed in these tests.
fn file<S: AsRef<str>>(users: &[(S, u32)]) -> Passwords {
    let line = |(user, rounds): &(S, u32)| format!("{}:$7${rounds}$c2FsdA==${}==\n", user.as_ref(), "A".repeat(86));
    Passwords::parse(&users.iter().map(line).collect::<String>()).unwrap()
}

fn having_verified<S: AsRef<str>>(users: &[(S, u32)]) -> VerifiedPasswords {
    let (node, passwords) = (VerifiedPasswords::new(), file(users));
    for (user, _) in users {
        assert!(node.add(user.as_ref(), passwords.password_of(user.as_ref()).unwrap(), b"secret"));
    }
    node
}

/// Returns the number of proofs in each page.
fn copy(from: &VerifiedPasswords, to: &VerifiedPasswords, passwords: &Passwords) -> Vec<usize> {
    let (mut position, mut sizes) = (Some(Position::default()), Vec::new());
    while let Some(after) = position {
        let page = from.page(after, &to.checksums());
        position = page.has_more.then_some(page.next);
        sizes.push(page.proofs.len());
        to.learn(page, passwords);
    }
    sizes
}

#[test]
fn a_proof_holds_on_another_node_for_its_user_hash_and_password_alone() {
    let (other, passwords) = (VerifiedPasswords::new(), file(&[("ann", 1), ("bob", 2)]));
    copy(&having_verified(&[("ann", 1)]), &other, &passwords);
    let [hash, changed] = ["ann", "bob"].map(|user| passwords.password_of(user).unwrap());
    assert!(other.proves("ann", hash, b"secret"));
    assert!(!other.proves("ann", hash, b"Secret") && !other.proves("ann", hash, b""));
    assert!(!other.proves("bob", hash, b"secret") && !other.proves("ann", changed, b"secret"));
}

#[test]
fn proofs_of_changed_and_removed_passwords_end_and_are_not_learnt_again() {
    let before = [("kept", 1), ("changed", 1), ("removed", 1)];
    let (node, after) = (having_verified(&before), file(&[("kept", 1), ("changed", 2), ("new", 1)]));
    assert!(node.prune(Position::default(), &after).is_none());
    copy(&having_verified(&before), &node, &after);
    assert_eq!((node.count(), node.checksums()), (1, having_verified(&[("kept", 1)]).checksums()));
    assert!(node.proves("kept", after.password_of("kept").unwrap(), b"secret"));
}

#[test]
fn a_third_proof_of_a_user_replaces_its_oldest() {
    let node = VerifiedPasswords::new();
    let hashes = [1, 2, 3].map(|rounds| file(&[("ann", rounds)]).password_of("ann").unwrap().clone());
    assert!(hashes.iter().all(|hash| node.add("ann", hash, b"secret")));
    assert_eq!(hashes.map(|hash| node.proves("ann", &hash, b"secret")), [false, true, true]);
}

#[test]
fn pages_are_bounded_and_leave_out_what_the_other_node_has() {
    let users: Vec<_> = (0..=PROOFS_PAGE_MAX).map(|number| (number.to_string(), 1)).collect();
    let (node, other) = (having_verified(&users), VerifiedPasswords::new());
    assert_eq!(copy(&node, &other, &file(&users)), [PROOFS_PAGE_MAX, 1]);
    assert_eq!(copy(&other, &node, &file(&users)), [0, 0]);
    let long = ["a", "b", "c"].map(|letter| (letter.repeat(PROOFS_PAGE_BYTES_MAX / 2), 1));
    assert_eq!(copy(&having_verified(&long), &other, &file(&long)), [2, 1]);
}

#[test]
fn a_position_from_before_a_restart_is_the_beginning() {
    let node = having_verified(&[("ann", 1)]);
    let end = node.page(Position::default(), &[]).next;
    assert_eq!(node.page(end, &[]).proofs.len(), 0);
    assert_eq!(having_verified(&[("bob", 1)]).page(end, &[]).proofs.len(), 1);
}
