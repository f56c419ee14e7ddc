/*
 * The daemon's side of a shoal-unpack process. channel.h has the protocol.
 *
 * The functions block. Any thread may use a process, but only one at a time.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"
#include "base/mem.h"
#include "runtime/image/unpack/channel.h"

struct unpack_config {
	const char *program;
	const char *loader; /* the name of a dynamic loader beside the program, or NULL */
	unsigned stall_ms;
};
/*
 * Makes all later decompression and extraction use this program. It is kept open, so an upgrade
 * does not replace it. If that fails, so does all such work. Call this before threads start.
 *
 * Without this call, or after one with NULL, the work is done in the calling process. That is for
 * fuzzers and unit tests.
 */
int unpack_configure(const struct unpack_config *config, struct err *e);
bool unpack_is_confined(void);

/* A function that is polled during a wait, unless it is NULL. An error ends the wait. */
struct unpack_check {
	int (*run)(void *arg, struct err *e);
	void *arg;
};
/* Calls cancel_check(), as the function of a struct unpack_check. */
int unpack_check_cancel(void *cancel, struct err *e);

/* A zeroed process is not running. */
struct unpack_process {
	pid_t pid;
	int socket, parent_pipe, memory_fd;
	struct unpack_memory *memory; /* stays until unpack_process_done() */
	uint64_t waited_ms;           /* since the caller last reset it, to record progress */
};

/* Creates `p->memory` early. A body that is written to its `request` need not be copied. */
int unpack_process_map(struct unpack_process *p, struct err *e);
/* Starts the process for the task `name`. `root` may be -1. It creates files with the given IDs. */
int unpack_process_start(struct unpack_process *p, const char *name, int root, uid_t uid, gid_t gid,
			 struct err *e);
/* Sends a request, and with it `fd` unless that is -1. */
int unpack_process_send(struct unpack_process *p, struct unpack_header h, const void *body, int fd,
			struct err *e);
/*
 * Waits for the response's header. Returns 0, the error that the process or `check` reports, or
 * -EIO if the process has died, stalled or broken the protocol.
 */
int unpack_process_receive(struct unpack_process *p, struct unpack_check check,
			   struct unpack_header *ret, struct err *e);
/* Copies the first `n` bytes of the response's body. */
void unpack_process_read(const struct unpack_process *p, void *to, size_t n);
/* Asks the process to clean up and exit, and kills it after the timeout. */
void unpack_process_interrupt(struct unpack_process *p, int timeout_ms);
/* Kills and reaps the process, if it is running. */
void unpack_process_stop(struct unpack_process *p);
/* Also releases its memory, and zeroes it. */
void unpack_process_done(struct unpack_process *p);

/* Sets and returns the error for a response that a correct process would not send. */
int unpack_invalid(struct err *e);
