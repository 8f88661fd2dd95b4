use mqtt_client::QoS;

use super::*;

fn on(topic: String) -> Rc<Outgoing> {
    Rc::new(Message::new(topic, "", QoS::AtLeastOnce).into())
}

/// Whatever a broker refuses, in whatever order it answers, and whenever the connection ends.
#[test]
fn every_message_is_accepted_and_the_last_copies_of_a_topic_are_in_order() {
    for seed in 0..200 {
        let (mut random, mut window) = (fastrand::Rng::with_seed(seed), Window::new());
        (0..100_u64).for_each(|n| window.push(on(format!("t/{}", n % 3)), n));
        let (mut answers, mut accepted, mut finished) = (Vec::new(), Vec::new(), Vec::new());
        while !window.is_empty() {
            while let Some(number) = window.due(8) {
                window.sent(number);
                let is_accepted = random.u8(..10) > 0;
                accepted.extend(is_accepted.then_some(number));
                answers.push((number, is_accepted));
            }
            assert!((1..=8).contains(&answers.len()) && answers.len() == window.in_flight(), "seed {seed}");
            match answers.swap_remove(random.usize(..answers.len())) {
                _ if random.u8(..30) == 0 => {
                    answers.clear();
                    window.disconnected();
                }
                (number, true) => window.finish(number, Outcome::Acknowledged),
                (number, false) => window.repeat(number),
            }
            finished.extend(std::iter::from_fn(|| window.pop()).map(|(_, token, _)| token));
        }
        assert_eq!(finished, (0..100).collect::<Vec<_>>(), "seed {seed}");
        let last_copy = |n: u64| accepted.iter().rposition(|number| *number == n).unwrap();
        assert!((3..100).all(|n| last_copy(n - 3) < last_copy(n)), "seed {seed}: {accepted:?}");
        assert_eq!((window.bytes(), window.bytes_in_flight()), (0, 0));
    }
}

#[test]
fn after_a_failure_one_message_is_in_flight() {
    let mut window = Window::new();
    (0..20).for_each(|n| window.push(on(format!("t/{n}")), ()));
    let send = |window: &mut Window<()>| {
        std::iter::from_fn(|| window.due(100).inspect(|number| window.sent(*number))).collect::<Vec<_>>()
    };
    assert_eq!(send(&mut window), [0]);
    window.finish(0, Outcome::Acknowledged);
    assert_eq!(send(&mut window), [1, 2]);
    window.repeat(1);
    assert_eq!(send(&mut window), [0; 0], "the answers of the others come first");
    window.finish(2, Outcome::Acknowledged);
    assert_eq!(send(&mut window), [1]);
    window.finish(1, Outcome::Acknowledged);
    assert_eq!(send(&mut window), [3, 4], "a message of another topic is not repeated");
}
