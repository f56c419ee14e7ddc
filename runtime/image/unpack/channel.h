/*
 * The protocol between the daemon and shoal-unpack.
 *
 * They take turns: the daemon sends a request, and the process sends one response. A message is a
 * header on a socket, and a body in shared memory. The process can only read a request, and the
 * daemon copies a response before it uses it, so nothing changes after it was validated or hashed.
 * Both sides come from one build, so the protocol has no versions.
 */
#pragma once

#include <stdint.h>

#include "base/limits/unpack.h"

#define UNPACK_PROGRAM "shoal-unpack"

/* The descriptors with which the process starts. */
enum {
	UNPACK_FD_SOCKET = 0,
	UNPACK_FD_PARENT = 1, /* a pipe whose other end only the daemon has */
	UNPACK_FD_MEMORY = 3,
	UNPACK_FD_ROOT = 4,
	UNPACK_FD_PROGRAM = 5, /* for the loader of a release */
};

struct unpack_memory {
	uint8_t request[LIMIT_UNPACK_BLOCK];
	uint8_t response[LIMIT_UNPACK_RESPONSE];
};

struct unpack_header {
	/* Negative only in a response: an errno, whose message is the body. */
	int32_t type;
	uint32_t size;  /* of the body */
	uint32_t value; /* depends on the type */
};

/*
 * The first request of a task has its parameters. All its responses have a batch of reports, and
 * one of these types.
 */
enum unpack_response {
	UNPACK_NEEDS_INPUT, /* the next request has a block of the tar, or is empty at its end */
	UNPACK_FLUSHED,     /* the next request is empty */
	UNPACK_DONE,
};

/* A report in a batch. Its name and its link follow, each with a NUL. */
struct unpack_record {
	uint64_t type, offset, size;
};
