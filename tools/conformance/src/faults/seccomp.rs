//! A kernel that refuses certain system calls of one thread.

use std::thread;

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, apply_filter,
};

/// The positions of arguments of `sendto` and `recvfrom`.
const LENGTH: u8 = 2;
const ADDRESS: u8 = 4;

/// A system call that the kernel refuses with this error.
pub(super) struct SyscallFault {
    call: i64,
    error: i32,
    conditions: Vec<SeccompCondition>,
}

impl SyscallFault {
    /// Refuses to send single datagrams of this size.
    pub(super) fn of_sends(error: i32, min: u64, max: u64) -> Self {
        let sizes = [when(LENGTH, SeccompCmpOp::Ge, min), when(LENGTH, SeccompCmpOp::Le, max)];
        let conditions = [sizes.as_slice(), &[has_address()]].concat();
        Self { call: libc::SYS_sendto, error, conditions }
    }

    /// Refuses to send several datagrams at once.
    pub(super) fn of_batches(error: i32) -> Self {
        Self { call: libc::SYS_sendmmsg, error, conditions: Vec::new() }
    }

    /// Refuses to receive datagrams, alone or as GRO segments.
    pub(super) fn of_receives(error: i32) -> [Self; 2] {
        [
            Self { call: libc::SYS_recvfrom, error, conditions: vec![has_address()] },
            Self { call: libc::SYS_recvmsg, error, conditions: Vec::new() },
        ]
    }

    fn program(self) -> BpfProgram {
        // Without conditions there is no rule, and the call is always refused.
        let rule = SeccompRule::new(self.conditions).ok();
        let refuse = SeccompAction::Errno(self.error.cast_unsigned());
        let arch = std::env::consts::ARCH.try_into().expect("the machine is a known one");
        let rules = [(self.call, Vec::from_iter(rule))].into_iter().collect();
        let filter = SeccompFilter::new(rules, SeccompAction::Allow, refuse, arch);
        filter.and_then(TryInto::try_into).expect("the filter is small")
    }
}

/// The same calls, without an address, read and write streams.
fn has_address() -> SeccompCondition {
    when(ADDRESS, SeccompCmpOp::Ne, 0)
}

fn when(argument: u8, is: SeccompCmpOp, value: u64) -> SeccompCondition {
    SeccompCondition::new(argument, SeccompCmpArgLen::Qword, is, value).expect("there are six")
}

/// Runs `scenario` on a thread for which the kernel refuses these calls, as it does for all threads
/// that it spawns. Skips the scenario where the system does not allow that.
pub(super) fn with(
    refusals: impl IntoIterator<Item = SyscallFault>,
    scenario: impl FnOnce() + Send,
) {
    let programs: Vec<_> = refusals.into_iter().map(SyscallFault::program).collect();
    let refused = move || {
        for program in &programs {
            if let Err(error) = apply_filter(program) {
                return eprintln!("skipped: no system call may be refused here: {error}");
            }
        }
        scenario();
    };
    let ended = thread::scope(|scope| scope.spawn(refused).join());
    if let Err(panic) = ended {
        std::panic::resume_unwind(panic);
    }
}
