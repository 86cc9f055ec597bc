//! Runs the radio cluster on a bare-metal Cortex-M4, and reports the program's flash size and one station's RAM use.

#![no_std]
#![no_main]

mod memory;

use core::mem::size_of;

use cortex_m as _; // the critical section
use cortex_m_rt::entry;
#[cfg(feature = "foca")]
use foca_radio::{FRAME, MEMBERS, Station, run_scenario};
#[cfg(not(feature = "foca"))]
use radio::{FRAME, MEMBERS, run_scenario};
use semihosting::{println, process};

#[cfg(not(feature = "foca"))]
type Station = gossip_core::Node<u16>;

#[entry]
fn main() -> ! {
    memory::init();
    for stations in [2, MEMBERS] {
        run_scenario(stations, memory::charge, |millis, what| println!("{millis:>6} ms  {what}"));
    }

    let [code, constants, statics] = memory::sections();
    let flash = code + constants;
    println!("flash: {flash} bytes, of which .text {code}");

    let node = size_of::<Station>();
    let heap = memory::max_heap_of_station();
    let stack = memory::max_stack_depth();
    let ram = node + heap + FRAME + stack + statics;
    println!(
        "RAM: {ram} bytes: node {node}, heap {heap}, frame {FRAME}, stack {stack}, statics {statics}"
    );
    process::exit(0)
}

/// Ignores the message, so that the linker drops it. The native run is deterministic, and prints the same panic.
#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    process::exit(101)
}
