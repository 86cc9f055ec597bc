//! Detects panics in the tasks of a run, which tokio would only store in their join handles.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;

thread_local! {
    static FIRST_PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Runs a function. Fails with the first panic on this thread, even if something has caught it.
pub(super) fn catch<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let earlier = take_hook();
        set_hook(Box::new(move |panic| {
            FIRST_PANIC.with_borrow_mut(|first| {
                if first.is_none() {
                    *first = Some(panic.to_string().replace('\n', " "));
                }
            });
            earlier(panic);
        }));
    });
    FIRST_PANIC.set(None);
    let result = catch_unwind(AssertUnwindSafe(run));
    match (FIRST_PANIC.take(), result) {
        (None, Ok(result)) => Ok(result),
        (panic, _) => Err(panic.unwrap_or_else(|| "it panicked".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_in_a_detached_task_fails_the_run() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let result = catch(|| {
            runtime.block_on(async { _ = tokio::spawn(async { panic!("planted") }).await });
        });
        assert!(result.unwrap_err().ends_with("planted"));
        assert_eq!(catch(|| 7), Ok(7));
    }
}
