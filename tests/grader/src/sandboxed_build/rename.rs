//! The first version of Landlock forbids moving a file to another folder, and the compiler does that with each library.
//!
//! The grader compiles this file by itself, and lets compilers load it. It copies such a file instead, within the same sandbox.

use std::ffi::{CStr, OsStr, c_char, c_int};
use std::os::unix::ffi::OsStrExt;
use std::{fs, io};

const AT_FDCWD: c_int = -100;

unsafe extern "C" {
    fn renameat(old_folder: c_int, old: *const c_char, new_folder: c_int, new: *const c_char) -> c_int;
}

/// Replaces the function of the C library, and has the same requirements.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn rename(old: *const c_char, new: *const c_char) -> c_int {
    let result = unsafe { renameat(AT_FDCWD, old, AT_FDCWD, new) };
    if result == 0 || io::Error::last_os_error().kind() != io::ErrorKind::CrossesDevices {
        return result;
    }
    let [old, new] = [old, new].map(|it| OsStr::from_bytes(unsafe { CStr::from_ptr(it) }.to_bytes()));
    if fs::copy(old, new).and_then(|_| fs::remove_file(old)).is_ok() { 0 } else { -1 }
}
