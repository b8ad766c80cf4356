//! Ends a killed process's tasks in an order that replays.
//!
//! Tokio drops them in the order of their ids, which all threads draw from one counter. That matters for whatever tells
//! another process when it is dropped, such as the end of a connection.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use tokio::runtime::{Handle, Runtime};

thread_local! {
    static CREATED_COUNT: Cell<u64> = const { Cell::new(0) };
    /// During a teardown, what has yet to be dropped.
    static POSTPONED: RefCell<Option<BTreeMap<u64, Box<dyn Any>>>> = const { RefCell::new(None) };
}

/// A teardown drops these in the order in which they were created.
pub(crate) struct DropInOrder<T: 'static> {
    number: u64,
    value: Option<Box<T>>,
}

impl<T> DropInOrder<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { number: CREATED_COUNT.replace(CREATED_COUNT.get() + 1), value: Some(Box::new(value)) }
    }

    pub(crate) fn get_mut(&mut self) -> &mut T {
        self.value.as_mut().unwrap()
    }
}

impl<T> Drop for DropInOrder<T> {
    fn drop(&mut self) {
        POSTPONED.with_borrow_mut(|postponed| {
            if let Some(postponed) = postponed {
                postponed.insert(self.number, self.value.take().unwrap());
            }
        });
    }
}

/// Spawns a task that holds something of another process.
pub(crate) fn spawn_in_order(runtime: &Handle, task: impl Future<Output = ()> + Send + 'static) {
    let mut task = DropInOrder::new(Box::pin(task));
    runtime.spawn(async move { task.get_mut().await });
}

pub(crate) fn tear_down(runtime: Runtime) {
    let handle = runtime.handle().clone();
    POSTPONED.set(Some(BTreeMap::new()));
    drop(runtime);
    let _entered = handle.enter();
    drop(POSTPONED.take());
}
