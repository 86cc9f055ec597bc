//! Writes seed inputs for the `datagram` target to a directory. Run it when a wire format change has invalidated the
//! stored corpus. From `fuzz`:
//!
//! ```sh
//! cargo run --example seeds target/corpus
//! cargo fuzz run --sanitizer none datagram target/corpus -- -max_total_time=600
//! cargo fuzz run --sanitizer none datagram ../tools/testkit/corpus/datagram \
//!     target/corpus -- -set_cover_merge=1 -use_counters=0
//! ```
//!
//! The last command fills an empty directory with the fewest inputs that give the same coverage. If the replay then
//! misses a message type, copy in a seed that contains it: the node's setup may already have covered the same code.
//! Replay time grows with the number of inputs, and a hundred are enough. The other targets keep their stored corpus.

use std::path::PathBuf;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let into = PathBuf::from(env::args_os().nth(1).expect("the directory to write to"));
    fs::create_dir_all(&into)?;
    for (number, seed) in gossip_fuzz::datagram::seeds().enumerate() {
        fs::write(into.join(format!("seed-{number:03}")), seed)?;
    }
    Ok(())
}
