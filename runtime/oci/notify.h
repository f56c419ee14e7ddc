/*
 * A proxy for sd_notify(3), as in runc.
 *
 * If the caller has a NOTIFY_SOCKET, the container gets its own socket at /run/notify/notify.sock.
 * Its READY=1 is forwarded to the caller, together with the host PID to supervise; all other
 * messages are dropped. A config that sets NOTIFY_SOCKET itself is left alone.
 */
#pragma once

#include "runtime/container/spec/spec.h"
#include "runtime/oci/state.h"

struct notify {
	int host;      /* connected to the caller's socket; -1 if nothing is left to forward */
	int container; /* the socket that the container writes to */
	pid_t main_pid;
};

#define NOTIFY_INIT ((struct notify){.host = -1, .container = -1})
void notify_done(struct notify *n);

/*
 * Creates the socket's directory in the state directory, and adds the mount and the variable to
 * `s`. Does nothing without NOTIFY_SOCKET. `root` is the --root directory.
 */
int notify_prepare(const struct oci_container *c, const char *root, struct spec *s, struct err *e);
/*
 * Opens both sockets; call it before the process starts. Does nothing unless NOTIFY_SOCKET is set
 * now and was set at creation. Changes the working directory to the state directory. `main_pid` is
 * the PID to report as MAINPID.
 */
int notify_open(const struct oci_container *c, pid_t main_pid, struct notify *ret, struct err *e);
/* Handles one message when `container` is readable. READY=1 or an error closes both sockets. */
int notify_take(struct notify *n, struct err *e);
/*
 * Waits until READY=1 has been forwarded and read by the host, or until the process `pidfd` exits.
 * Returns 0 in both cases, or -ETIMEDOUT after `timeout_ms`.
 */
int notify_await(struct notify *n, int pidfd, int timeout_ms, struct err *e);
