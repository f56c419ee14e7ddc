/*
 * The interface between the shim and shoal-log.
 *
 * The shim is static and small, so it leaves name resolution, TLS and compression to a helper
 * program (runtime/logging). It keeps the helper's binary open, so an upgrade does not affect a
 * running container. But a daemon keeps the shim that it started with, and until it restarts, new
 * containers pair that shim with the upgraded helper. A change of this interface, including the
 * layout of its structs, therefore needs new command names. The helper has two commands:
 *
 * `shoal-log forward` sends messages to the receiver that shim.json in its working directory names.
 * Its stdin is a SOCK_SEQPACKET socket. Each packet from the shim is a batch of records, and a
 * record is a struct log_message followed by the text. Each packet to the shim is a struct err: the
 * first is the outcome of the startup, and later ones describe a failure or, with code 0, its end.
 * Its stdout is a memfd that holds a struct log_counters.
 *
 * `shoal-log compress` writes its stdin, a rotated file, to its stdout in the gzip format.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#define LOG_HELPER "shoal-log"
#define LOG_BATCH_MAX (32u << 10) /* bytes of a packet; more than the largest record */

/* These are in shared memory, so that they are exact even if the helper is killed. */
struct log_counters {
	_Atomic uint64_t settled; /* messages that were sent or given up */
	_Atomic uint64_t dropped; /* messages that are known not to have arrived */
};

/*
 * A compressed file begins with this, which is a gzip header with one extra field (RFC 1952,
 * section 2.3). It tells a reader that has the original open which file has replaced it.
 */
struct log_gzip_header {
	uint8_t fixed[12];
	struct log_gzip_origin {
		uint8_t id[2], len[2];
		uint8_t inode[8]; /* of the original, in host byte order */
	} origin;
};
#define LOG_GZIP_SUFFIX ".gz"

/*
 * Runs the open binary `program` as a child that dies with the shim. Returns its PID or -errno. The
 * caller still owns `in` and `out`.
 */
pid_t log_helper_spawn(int program, const char *command, int in, int out);
/* Kills the child `*pid` and sets that to 0, unless it is 0 already. The event loop reaps it. */
void log_helper_kill(pid_t *pid);
