//! Honest nodes agree after random lies.

use gossip_lab::scenario::liar::Liar;

#[test]
fn honest_nodes_agree_after_each_of_two_hundred_runs() {
    let (_, failure) = Liar { runs: 200 }.run(1, 2, || ()).unwrap();
    assert_eq!(failure, None);
}
