/*
 * Process handling shared by `create`, `run` and `exec`.
 *
 * This covers inherited descriptors, the terminal, the PID file and waiting in the foreground.
 */
#pragma once

#include "runtime/container/launch/launch.h"
#include "runtime/oci/notify.h"
#include "runtime/oci/oci.h"

/*
 * Checks that the descriptors requested by --preserve-fds and LISTEN_FDS are open, and closes all
 * other inherited ones above 2. Call it before opening any file.
 */
int process_take_fds(const struct oci *o, const struct oci_flags *f, struct launch *l,
		     struct err *e);
/* Adds LISTEN_FDS and LISTEN_PID to the environment if any descriptors are passed that way. */
void process_add_listen_env(const struct oci *o, struct spec_process *p);
/* Removes unknown capabilities, with a warning for each. */
void process_drop_unknown_caps(const struct oci *o, struct spec_process *p);
/* Checks that --console-socket is given exactly if the process has a terminal and is detached. */
int process_check_terminal(const struct oci_flags *f, const struct spec_process *p, bool detached,
			   struct err *e);
/* Sends the terminal's master to --console-socket, if that was given. */
int process_send_console(const struct oci_flags *f, struct launched_container *c, struct err *e);
/* Sends the pidfd to --pidfd-socket, if that was given. `what` is runc's name for its type. */
int process_send_pidfd(const struct oci_flags *f, const struct launched_container *c,
		       const char *what, struct err *e);
/* Writes the --pid-file atomically, if that was given. */
int process_write_pid(const struct oci_flags *f, pid_t pid, struct err *e);
/*
 * Waits in the foreground for the process to exit, forwarding signals, terminal I/O and READY=1.
 * Returns its exit status (128 + the signal if it was killed) or -errno.
 */
int process_wait(const struct oci *o, struct launched_container *c, struct notify *n,
		 struct err *e);
/* Blocks the signals that process_wait() handles. Call it before creating the process. */
void process_block_signals(void);
