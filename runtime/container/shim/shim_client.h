/*
 * The daemon's client for shims.
 *
 * Functions that take a timeout block, and must run on the thread pool. Afterwards a client may be
 * handed to the event loop to receive events and streams. All of this is safe in a multi-threaded
 * process, because starting a shim copies no memory or locks (base/spawn.h).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "runtime/container/shim/shim_proto.h"

struct shim_client {
	int fd; /* a non-blocking, close-on-exec stream socket */
	uint32_t last_id;
	struct shim_parser parser;
	struct buf held; /* events and stream frames received while waiting for a response */
	size_t held_used;
	struct buf out;        /* frames waiting for shim_client_flush() */
	int fds[SHIM_FDS_MAX]; /* received but not yet claimed */
	size_t n_fds;
};

/* Descriptors received from a shim; -1 if absent. Close them with shim_fds_done(). */
struct shim_fds {
	int pid;
	int netns;
	int dns_udp;
	int dns_tcp;
};

#define SHIM_FDS_INIT ((struct shim_fds){-1, -1, -1, -1})
void shim_fds_done(struct shim_fds *fds);

void shim_client_init(struct shim_client *c);
void shim_client_done(struct shim_client *c);

/*
 * Opens the shim binary on a detached read-only mount, so that no container can write to it
 * (CVE-2019-5736). Call it once per daemon and pass the result to shim_spawn(). Returns a
 * descriptor or -errno.
 */
int shim_binary_open(const char *path, struct err *e);

/*
 * Starts a shim for the runtime directory `dir`, which holds config.json and shim.json, and waits
 * until the container has been created. On success, `c` is connected and subscribed to events. On
 * failure, nothing of the container remains and `e` holds the shim's message; then
 * ret_state->exit_code is 126 or 127 if the program cannot be executed, else 0.
 */
int shim_spawn(int binary_fd, const char *dir, int timeout_ms, struct shim_client *c,
	       struct shim_state *ret_state, struct shim_fds *ret_fds, struct err *e);

/*
 * The same for an exec process in the container whose init is the pidfd `target`. `dir` is the
 * exec's own directory; its config.json names the process and the container's cgroup and seccomp
 * policy. *ret_exit_code is 126 or 127 if the program cannot be executed, else 0.
 */
int shim_spawn_exec(int binary_fd, const char *dir, int target, int timeout_ms,
		    struct shim_client *c, struct shim_state *ret_state, int *ret_exit_code,
		    struct err *e);

/* Waits for the first message of a newly spawned shim. `ret_exit_code` may be NULL. */
int shim_client_await_ready(struct shim_client *c, int timeout_ms, struct shim_state *ret_state,
			    struct shim_fds *ret_fds, int *ret_exit_code, struct err *e);

/* Connects to `dir`/shim.sock. Returns -ENOENT or -ECONNREFUSED if no shim is listening. */
int shim_connect(const char *dir, int timeout_ms, struct shim_client *c,
		 struct shim_state *ret_state, struct err *e);

/*
 * Like shim_connect(), for use after a daemon restart, when the shim may still be starting. Waits
 * until it responds or is certain not to exist. A shim that does not listen within the timeout is
 * killed, and the result is -ETIMEDOUT.
 */
int shim_find(const char *dir, int timeout_ms, struct shim_client *c, struct shim_state *ret_state,
	      struct err *e);
/*
 * Kills a shim that hangs during creation, and waits for its exit. The container's init dies with
 * it. Returns false if no shim has written its PID yet.
 */
bool shim_kill_hard(const char *dir, int timeout_ms);
/* Waits until no shim holds the lock on `dir`. Returns 0 or -ETIMEDOUT. */
int shim_await_exit(const char *dir, int timeout_ms);

/* Requests the container's descriptors again, after a daemon restart. */
int shim_get_fds(struct shim_client *c, int timeout_ms, struct shim_fds *ret, struct err *e);
int shim_get_status(struct shim_client *c, int timeout_ms, struct shim_state *ret, struct err *e);
/*
 * Executes the container's program. If that fails, returns -errno with *ret_exit_code 126 or 127,
 * and the container exits with that code. Otherwise *ret_exit_code is 0.
 */
int shim_start(struct shim_client *c, int timeout_ms, int *ret_exit_code, struct err *e);
/*
 * Sends a signal, or the stop signal if `signal` is 0. Returns -ESRCH if the container has exited.
 */
int shim_kill(struct shim_client *c, int signal, bool all, int timeout_ms, struct err *e);
/* Kills a container that was created but not started. Returns -EALREADY if it was started. */
int shim_abort(struct shim_client *c, int timeout_ms, struct err *e);
/* Attaches to `streams`, a mask of enum shim_streams. */
int shim_attach(struct shim_client *c, unsigned int streams, int timeout_ms, struct err *e);
/* Subscribes to SHIM_STARTED and SHIM_EXITED events. */
int shim_subscribe(struct shim_client *c, int timeout_ms, struct err *e);

/*
 * Reads without blocking, for the event loop. Returns 1 if data arrived, 0 if not, -ECONNRESET at
 * EOF, or -errno. Call shim_client_next() until it returns 0 after each read, and once after the
 * handover to the loop, to get the frames that were held back.
 */
int shim_client_read(struct shim_client *c);
int shim_client_next(struct shim_client *c, struct shim_frame *ret);
/*
 * Sends the frames queued with shim_put*(&c->out, ...) without blocking. Returns 0 if all were
 * sent, 1 if the loop must wait until the socket is writable, or -errno.
 */
int shim_client_flush(struct shim_client *c);
/* Returns a new request ID, for a request that the event loop sends itself. */
uint32_t shim_client_id(struct shim_client *c);

/* The contents of exit.json. */
struct shim_exit {
	int exit_code;
	bool oom_killed;
	bool shutdown;      /* the shim has stopped it on SIGTERM; older shims do not record that */
	int64_t started_ns; /* 0 if the program never started or the time is unknown */
	int64_t finished_ns;
	uint64_t log_dropped; /* log messages that were lost */
	char error[512];      /* why the program could not be executed, or "" */
};

/*
 * Reads `dir`/exit.json. Returns -ENOENT if the shim is still running or died without writing it.
 */
int shim_exit_read(const char *dir, struct shim_exit *ret, struct err *e);

/*
 * Reads the cgroup path from `dir`/config.json into *ret, which may be NULL. The caller frees it.
 */
int shim_group_read(const char *dir, char **ret, struct err *e);

/*
 * Cleans up after a shim that died: kills the container's remaining processes through the cgroup in
 * `dir`/config.json, waits for them and removes the cgroup. Succeeds if nothing is left.
 */
int shim_lost_cleanup(const char *dir, int timeout_ms, struct err *e);
