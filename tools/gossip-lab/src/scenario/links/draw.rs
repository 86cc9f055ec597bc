//! Draws a bulk transfer over limited links, as the arguments of `flow` or `swarm`.

use gossip_sim::raw::Random;

use crate::scenario::statistics::log_uniform;

/// A random stream that no node uses.
const STREAM: u64 = u64::MAX - 4;

/// Bytes of each payload in half of the runs. The others have 200 to 2,000.
const LARGE_PAYLOAD: u64 = 128 << 10;

/// Seconds that the links should need for the payloads: enough that slow start matters little.
const SECONDS: f64 = 20.0;

/// The RTT in milliseconds above which nodes use the `wan` preset.
const WAN_RTT: f64 = 100.0;

/// Returns the arguments of the run with this seed.
pub(super) fn arguments(seed: u64) -> String {
    let mut random = Random::new(seed, STREAM);
    let is_swarm = random.below(2) == 0;
    let nodes = 2 + random.below(11);
    let publishers = if random.below(2) == 0 { 1 } else { 2 + random.below(nodes - 1) };
    let [up, down] = [(); 2].map(|()| log_uniform(&mut random, 0.5, 5.0));
    let queue = log_uniform(&mut random, 30.0, 2_000.0);
    let rtt = log_uniform(&mut random, 2.0, 250.0);
    let loss = if random.below(2) == 0 { 0.0 } else { (1 + random.below(20)) as f64 / 100.0 };

    // The rate at which all publishers together could publish, in Mbit/s.
    let own_uplinks = up * (1.0 - loss) * publishers as f64;
    let all_uplinks = own_uplinks.min(up * (1.0 - loss) * nodes as f64 / (nodes - 1) as f64);
    let (links, mbit) = match random.below(4) {
        // Several publishers also relay for each other, which the limit of their uplinks leaves out.
        0 if publishers == 1 => (format!("--uplink {up:.2} --limit publishers"), own_uplinks),
        0 | 1 => (format!("--uplink {up:.2}"), all_uplinks),
        2 => (format!("--downlink {down:.2}"), down),
        _ => (format!("--uplink {up:.2} --downlink {down:.2}"), all_uplinks.min(down)),
    };
    let payload = match random.below(2) {
        0 => LARGE_PAYLOAD,
        _ => log_uniform(&mut random, 200.0, 2_000.0) as u64,
    };
    let fitting = (SECONDS * mbit * 1e6 / 8.0) as u64 / payload;
    let messages = (fitting / publishers).max(1) * publishers;

    let scenario = match (is_swarm, rtt > WAN_RTT) {
        (true, _) => "swarm --bytes",
        (false, true) => "flow --preset wan --payload",
        (false, false) => "flow --payload",
    };
    format!(
        "{scenario} {payload} --nodes {nodes} --publishers {publishers} --messages {messages} \
         {links} --queue {queue:.0} --latency {:.1} --loss {loss} --seed {seed}",
        rtt / 2.0
    )
}
