//! Moves a command's output from its pipes into its capture.

use crate::forwarding::Capture;
use crate::process::child::{Child, SPAWN_TIME};
use std::thread;

/// Reads the output of the processes that an exited command has left, or waits briefly if there is none.
pub(super) fn read_or_pause(child: &mut Child, buffer: &mut [u8], capture: &mut Capture<'_>) {
    if !child.await_late_output(SPAWN_TIME) {
        return;
    }

    if capture.make_room().is_ok() {
        read_output(child, buffer, capture);
    } else {
        thread::sleep(SPAWN_TIME);
    }
}

pub(super) fn read_output(child: &mut Child, buffer: &mut [u8], capture: &mut Capture<'_>) {
    read_pieces(child, buffer, capture, || {});
}

pub(super) fn read_pieces(
    child: &mut Child,
    buffer: &mut [u8],
    capture: &mut Capture<'_>,
    mut after_piece: impl FnMut(),
) {
    child.read_stdout(buffer, |bytes| {
        capture.stdout(bytes);
        after_piece();
    });
    if capture.has_lost_reader() {
        // The reader of the worker's stdout is gone. Closing the pipe gives the command SIGPIPE, as if it had written
        // to the worker's stdout itself.
        child.close_stdout();
    }

    child.read_stderr(buffer, |bytes| {
        capture.stderr(bytes);
        after_piece();
    });
}
