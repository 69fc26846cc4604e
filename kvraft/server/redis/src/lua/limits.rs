//! Ends a script that needs too much time, memory or stack.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    panic::{self, AssertUnwindSafe},
};

use mlua::Function;

use super::{
    call::{NativeCall, NativeResult},
    interface::Stop,
};

/// How much the heap may grow before garbage is first collected in full.
const FIRST_COLLECTION: usize = 32 << 20;
/// The most bytes of the thread's stack. It has 2 MiB, of which the caller needs some.
const MAX_STACK: usize = 1280 << 10;
/// A depth of calls that is far from Lua's limit of 200.
const SHALLOW: usize = 50;
/// Instructions between two calls of the hook. One comparison can take 6 ms for each MiB.
pub(super) const HOOK_INTERVAL: u32 = 16;
/// The work between two readings of the clock. Handling one byte is one unit.
const SLICE: usize = 4096;
/// The work of passing one value between Lua and Rust.
pub(super) const VALUE: usize = 32;

/// What a script can ask of the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StoreRequest {
    /// Runs the command in the buffers.
    RunCommand,
    CheckTime,
}

/// What the running script has used.
#[derive(Default)]
pub(super) struct Limits {
    /// Calls `Commands::call` if its argument is true, and `Commands::has_time` otherwise.
    pub store: RefCell<Option<Function>>,
    /// Why the script must end. It stays set, so catching the error doesn't help the script.
    pub stop: Cell<Option<Stop>>,
    /// The panic of a native function, which goes on when Lua has returned.
    pub panic: Cell<Option<Box<dyn Any + Send>>>,
    /// Bytes in the buffers of Rust functions that wait for a callback.
    pub held: Cell<usize>,
    /// Bytes in Rust that only Lua's collector frees, although it doesn't count them.
    pub hidden: Cell<usize>,
    /// Lines that it has written to the server's log.
    pub logged: Cell<usize>,
    /// The most bytes that the script adds to Lua's heap. Buffers in Rust get half as much, so no
    /// string that the script makes with a library function is longer than that.
    max_memory: Cell<usize>,
    pub max_reply: Cell<usize>,
    pub max_heap: Cell<usize>,
    /// The size of the heap at which garbage is collected.
    collect_at: Cell<usize>,
    stack_base: Cell<usize>,
    /// The work since the clock was read.
    work: Cell<usize>,
}

impl Limits {
    /// Begins a run. The `heap` bytes that are in use already don't count.
    pub(crate) fn begin(&self, store: Function, heap: usize, max_memory: usize) {
        self.max_memory.set(max_memory);
        self.store.replace(Some(store));
        self.logged.set(0);
        self.max_heap.set(heap + max_memory);
        self.collect_at.set(heap + FIRST_COLLECTION.min(max_memory / 2));
        self.stack_base.set(stack_address());
    }
}

fn stack_address() -> usize {
    let local = 0_u8;
    (&raw const local).addr()
}

impl NativeCall<'_> {
    /// Runs `work` unless the script must end. Keeps a panic for later, so that Lua can't catch it.
    pub(crate) fn guard<T>(&self, work: impl FnOnce() -> NativeResult<T>) -> NativeResult<T> {
        let limits = &self.state.limits;
        if let Some(stop) = limits.stop.get() {
            return Err(stop.into());
        }
        panic::catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|payload| {
            limits.panic.set(Some(payload));
            Err(Stop::ByStore.into())
        })
    }

    /// Counts work, and fails if the script must end. Every loop and recursion must call this.
    #[inline]
    pub(crate) fn spend(&self, work: usize) -> NativeResult {
        let total = self.state.limits.work.get() + work;
        self.state.limits.work.set(total);
        if total < SLICE { Ok(()) } else { self.check() }
    }

    /// Counts work of unknown size, which only the size of the heap bounds.
    pub(crate) fn step(&self) -> NativeResult {
        self.spend(SLICE / 6 + self.lua.used_memory() / 2048)
    }

    fn check(&self) -> NativeResult {
        let limits = &self.state.limits;
        limits.work.set(0);
        // Lua 5.1 doesn't collect garbage when an allocation fails.
        if self.lua.used_memory() + limits.hidden.get() > limits.collect_at.get() {
            self.lua.gc_collect()?;
            limits.hidden.set(0);
            let heap = self.lua.used_memory();
            let halfway = heap.midpoint(limits.max_heap.get()).min(2 * heap + FIRST_COLLECTION);
            limits.collect_at.set(halfway.max(heap + limits.max_memory.get() / 8));
        }
        let stack_size = stack_address().abs_diff(limits.stack_base.get());
        if self.lua.used_memory() > limits.max_heap.get() || stack_size > MAX_STACK {
            return Err(Stop::Memory.into());
        }
        self.ask_store(StoreRequest::CheckTime)
    }

    /// Runs `build` without the allocator's limit, under which `mlua` makes a protected call for
    /// each value. `build` must run no Lua code, and must [count](Self::spend) its work, because
    /// that checks the heap.
    pub(crate) fn in_bulk<T>(&self, build: impl FnOnce() -> NativeResult<T>) -> NativeResult<T> {
        // On a full stack, the collector's call of a finalizer raises an error, so the calls must
        // be protected.
        if self.lua.inspect_stack(SHALLOW, |_| ()).is_some() {
            return build();
        }
        let limit = self.lua.set_memory_limit(0)?;
        let result = build();
        self.lua.set_memory_limit(limit)?;
        if self.lua.used_memory() > limit { Err(Stop::Memory.into()) } else { result }
    }

    /// Fails if the store says that the script must end.
    pub(crate) fn ask_store(&self, request: StoreRequest) -> NativeResult {
        let is_command = request == StoreRequest::RunCommand;
        match &*self.state.limits.store.borrow() {
            Some(store) if store.call(is_command)? => Ok(()),
            _ => Err(Stop::ByStore.into()),
        }
    }

    /// Fails unless a buffer may have this many bytes.
    pub(crate) fn allow(&self, bytes: usize) -> NativeResult {
        if bytes.saturating_add(self.state.limits.held.get())
            > self.state.limits.max_memory.get() / 2
        {
            return Err(Stop::Memory.into());
        }
        Ok(())
    }

    /// Extends a buffer within the limits.
    pub(crate) fn append(&self, buffer: &mut Vec<u8>, bytes: &[u8]) -> NativeResult {
        self.allow(buffer.len() + bytes.len())?;
        buffer.extend_from_slice(bytes);
        self.spend(bytes.len() + 4)
    }
}
