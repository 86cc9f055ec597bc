//! Embassy's clock, in milliseconds. The FPGA's counter keeps the time, because QEMU can miss SysTick interrupts.

use core::cell::{Cell, RefCell};
use core::task::Waker;

use cortex_m::peripheral::SYST;
use cortex_m::peripheral::syst::SystClkSource;
use cortex_m_rt::exception;
use critical_section::Mutex;
use embassy_time_driver::{Driver, TICK_HZ, time_driver_impl};
use embassy_time_queue_utils::Queue;

const CYCLES_PER_TICK: u32 = 25_000_000 / TICK_HZ as u32;

const COUNTER: *mut u32 = 0x4002_8018 as _;
const PRESCALE: *mut u32 = 0x4002_801c as _;

struct Clock {
    /// The counter's last value, extended to 64 bits.
    ticks: Mutex<Cell<u64>>,
    timers: Mutex<RefCell<Queue>>,
}

time_driver_impl!(static CLOCK: Clock = Clock {
    ticks: Mutex::new(Cell::new(0)),
    timers: Mutex::new(RefCell::new(Queue::new())),
});

pub(super) fn start(mut systick: SYST) {
    // SAFETY: these are registers of the FPGA, and only this module uses them.
    unsafe {
        PRESCALE.write_volatile(CYCLES_PER_TICK - 1);
        COUNTER.write_volatile(0);
    }
    systick.set_clock_source(SystClkSource::Core);
    systick.set_reload(CYCLES_PER_TICK - 1);
    systick.clear_current();
    systick.enable_interrupt();
    systick.enable_counter();
}

impl Driver for Clock {
    fn now(&self) -> u64 {
        critical_section::with(|cs| {
            // SAFETY: reading this register has no side effect.
            let counter = unsafe { COUNTER.read_volatile() };
            let ticks = self.ticks.borrow(cs);
            ticks.update(|last| last + u64::from(counter.wrapping_sub(last as u32)));
            ticks.get()
        })
    }

    fn schedule_wake(&self, at: u64, waker: &Waker) {
        critical_section::with(|cs| self.timers.borrow_ref_mut(cs).schedule_wake(at, waker));
    }
}

/// Wakes the tasks whose timers have expired.
#[exception]
fn SysTick() {
    critical_section::with(|cs| CLOCK.timers.borrow_ref_mut(cs).next_expiration(CLOCK.now()));
}
