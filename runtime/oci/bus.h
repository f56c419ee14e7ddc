/*
 * A minimal D-Bus client for systemd.c.
 *
 * It supports method calls and waiting for a job on one unit. It is written by hand because
 * shoal-oci is linked statically, and a D-Bus library would be larger than the rest of the binary.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

struct bus {
	int fd;
	uint32_t serial;
	uint64_t end_ms;  /* monotonic deadline for the whole connection */
	struct buf in;    /* bytes received but not yet consumed */
	const char *unit; /* the unit whose latest JobRemoved signal is recorded */
	char *job;        /* object path of that job; NULL if none yet */
	char *job_result; /* "done", "failed", ... */
};

#define BUS_INIT ((struct bus){.fd = -1})
#define auto_bus CLEANUP(bus_done) struct bus

/*
 * Connects to the system bus or, if `user` is set, the caller's session bus. All operations until
 * bus_done() share one deadline of LIMIT_BUS_MS.
 */
int bus_open(bool user, struct bus *ret, struct err *e);
void bus_done(struct bus *b);

/* A method and the object that it is called on. */
struct bus_method {
	const char *to, *path, *interface, *member;
	const char *types; /* signature of the arguments; "" for none */
};
/*
 * Calls a method and appends the reply's body to `ret` (may be NULL). An error reply becomes
 * -ENOENT (no such unit), -EEXIST (the unit exists), -EACCES or -EIO, with the peer's message.
 */
int bus_call(struct bus *b, const struct bus_method *m, const struct buf *args, struct buf *ret,
	     struct err *e);
/* Waits for `job` of `b->unit` to finish. Returns -EIO, with the job's result, if it failed. */
int bus_await_job(struct bus *b, const char *job, struct err *e);

/* These append arguments to a message body. The buffer must start empty, for correct alignment. */
void bus_align(struct buf *b, size_t n);
void bus_put_u32(struct buf *b, uint32_t v);
void bus_put_u64(struct buf *b, uint64_t v);
void bus_put_str(struct buf *b, const char *s);
void bus_put_types(struct buf *b, const char *s);
/* An array being written. Values between begin and end are its elements, aligned to `align`. */
struct bus_array {
	size_t length_at, begin;
};
struct bus_array bus_array_begin(struct buf *b, size_t align);
void bus_array_end(struct buf *b, struct bus_array a);

/* Reads a string or object path at `*at` and advances `*at`. Returns NULL if it is malformed. */
const char *bus_get_str(const struct buf *body, size_t *at);
/* Like bus_get_str(), for a signature (type "g"). */
const char *bus_get_types(const struct buf *body, size_t *at);
/* Returns `at` rounded up to a multiple of `n`. */
size_t bus_padded(size_t at, size_t n);
/* Reads an integer at `p`, which need not be aligned. */
uint32_t bus_u32_at(const char *p);
