/*
 * The local inputs of a build: its directories, its Dockerfile and standard input.
 *
 * The daemon reads directories by name. The Dockerfile is copied to a private directory for that,
 * so that the files beside it are not exposed, and so that it may be a pipe.
 */
#pragma once

#include "base/cancel.h"
#include "cli/build/spec.h"

struct build_directory {
	char *name;
	int fd;
};

struct build_inputs {
	LIST_OF(struct build_directory) directories;
	char *scratch;                    /* the private directory, or NULL */
	char key[BUILD_CONTEXT_KEY_SIZE]; /* lets the daemon reuse its copy of this context */

	/* If standard input is an archive, the path of its URL and the bytes already read. */
	char *upload_path;
	struct buf upload_head;
};

/*
 * Opens the inputs, and adds the options that name them to the request. `cancel` ends a wait for
 * standard input. Call build_inputs_close() even after a failure.
 */
int build_inputs_open(struct build_inputs *in, struct build_spec *s, struct cancel *cancel,
		      struct err *e);
void build_inputs_close(struct build_inputs *in);

/* Reads up to `n` bytes of standard input. Returns their number, -ECANCELED or another -errno. */
ssize_t build_stdin_read(void *p, size_t n, struct cancel *cancel, struct err *e);
