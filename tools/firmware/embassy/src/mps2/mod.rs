//! QEMU's machine mps2-an386, a Cortex-M4 with Ethernet.
//!
//! It has no RNG, real-time clock or writable flash, so it asks the host for all three through semihosting.

mod clock;
mod lan9118;

use alloc::boxed::Box;
use alloc::ffi::CString;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::convert::Infallible;
use core::error::Error;

use embassy_executor::Spawner;
use embedded_alloc::LlffHeap;
pub(crate) use lan9118::Lan9118 as Driver;
use semihosting::experimental::env;
use semihosting::experimental::time::{SystemTime, SystemTimeError};
use semihosting::fs::File;
use semihosting::io::{self, Read};
pub(crate) use semihosting::process::exit;
pub(crate) use semihosting::{eprintln, println};

/// Overload from 15 agents takes up to 200 KiB, including fragmentation.
const HEAP_BYTES: usize = 256 << 10;

#[global_allocator]
static HEAP: LlffHeap = LlffHeap::empty();

/// Starts the heap and the clock. Call it once, before anything else.
pub(crate) fn init(spawner: Spawner) {
    // SAFETY: this call precedes all allocations.
    unsafe {
        embedded_alloc::init!(HEAP, HEAP_BYTES);
    }
    clock::start(cortex_m::Peripherals::take().expect("this is the first call").SYST);
    spawner.spawn(idle().expect("this is the first call"));
}

/// Sleeps until the next tick. The executor sleeps with WFE, which QEMU ignores, so it would occupy a core of the host.
#[embassy_executor::task]
async fn idle() -> ! {
    loop {
        cortex_m::asm::wfi();
        embassy_futures::yield_now().await;
    }
}

/// Returns the board's only port, which QEMU has already connected to the TAP device.
pub(crate) fn ethernet(_tap: &str, mac: [u8; 6]) -> Result<Driver, Infallible> {
    Ok(Driver::new(mac))
}

pub(crate) fn args() -> Result<Vec<String>, Box<dyn Error>> {
    let args = env::args::<1_024>()?;
    (&args).map(|arg| Ok(arg?.into())).collect()
}

pub(crate) fn read_file(path: &str) -> Result<String, Box<dyn Error>> {
    let mut file = File::open(CString::new(path)?)?;
    let mut bytes = vec![0; file.metadata()?.len() as usize];
    file.read_exact(&mut bytes)?;
    Ok(String::from_utf8(bytes)?)
}

pub(crate) fn entropy<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    File::open(c"/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(bytes)
}

pub(crate) fn unix_millis() -> Result<u64, SystemTimeError> {
    Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_millis() as u64)
}
