//! Decides what a panic does. Inside `contain` it fails one computation, and anywhere else it aborts the process.
//!
//! Shared state may be half changed after a panic, and a failover is better than a wrong answer. The hook aborts before
//! the stack unwinds, so neither PyO3 nor the end of a thread can swallow a panic, and no destructor sees that state.

use std::cell::Cell;
use std::io::{Write, stderr};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, Once};

use super::{Attempt, Declined};
use crate::values::Value;

/// Only tests set this environment variable. See `inject`.
const INJECTION_VARIABLE: &str = "AURORA_MYSQL_TEST_PANICS";

thread_local! {
    static IS_CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// A panic's message may quote a value, which the log of an encrypted cluster must not have.
pub static HIDES_MESSAGES: AtomicBool = AtomicBool::new(false);
static INJECTS: AtomicBool = AtomicBool::new(false);
static BEFORE_ABORT: Mutex<Vec<fn()>> = Mutex::new(Vec::new());

/// Installs the panic hook. This must precede every other use of the core.
///
/// `warn_others` runs first if the panic aborts, because a router doesn't wait for an instance that prints a backtrace.
pub fn install_hook(warn_others: fn()) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        INJECTS.store(std::env::var_os(INJECTION_VARIABLE).is_some_and(|value| value == "1"), Relaxed);
        let report_fully = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if !IS_CONTAINED.get() {
                warn_others();
            }
            if HIDES_MESSAGES.load(Relaxed) {
                report_location(panic);
            } else {
                report_fully(panic);
            }
            if !IS_CONTAINED.get() {
                // A second thread that panics waits here, so that it doesn't end the process during the first one's steps.
                BEFORE_ABORT.lock().iter().flat_map(|steps| steps.iter()).for_each(|step| step());
                std::process::abort();
            }
        }));
    });
}

fn report_location(panic: &PanicHookInfo) {
    if let Some(location) = panic.location() {
        report(format_args!("the native core panicked at {location}"));
    }
}

/// Writes a line to the process's log. Unlike `eprintln!`, this doesn't panic if the disk is full.
pub fn report(message: std::fmt::Arguments) {
    _ = writeln!(stderr(), "{message}");
}

/// Has the panicking thread call `step` before it aborts the process. The step must not wait for a lock of the core.
pub fn run_before_abort(step: fn()) {
    BEFORE_ABORT.lock().unwrap().push(step);
}

/// Returns the result of `compute`, or `Declined::Panic` if it panics.
///
/// `compute` must take no lock, must not call Python, and may change only what its statement discards after an error.
#[inline(always)]
pub fn contain<T>(compute: impl FnOnce() -> T) -> Attempt<T> {
    let was_contained = IS_CONTAINED.replace(true);
    let result = catch_unwind(AssertUnwindSafe(compute));
    IS_CONTAINED.set(was_contained);
    result.map_err(|_| Declined::Panic)
}

/// Panics if a test has enabled this, and one of `values` is the text `panic in PLACE`.
#[inline(always)]
pub fn inject(place: &str, values: &[Value]) {
    #[cold]
    fn check(place: &str, values: &[Value]) {
        let trigger = format!("panic in {place}");
        assert!(!values.contains(&Value::Text(trigger.as_bytes())), "a test has asked for a {trigger}");
    }
    if INJECTS.load(Relaxed) {
        check(place, values);
    }
}
