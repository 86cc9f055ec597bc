//! Honest nodes converge after random forged messages.

use gossip_lab::scenario::liar::Liar;

#[test]
fn honest_nodes_converge_after_random_forgeries() {
    let (_, failure) = Liar { runs: 200 }.run(1, 2, || ()).unwrap();
    assert_eq!(failure, None);
}
