/*
 * Helper containers.
 *
 * The Engine API does not return secrets, and Docker's archive routes drop most extended
 * attributes. A migration therefore reads secrets and volumes through containers of its own. Their
 * image is built from this host's shell, GNU tar and coreutils, so it needs no registry, and the
 * users' images need no tools.
 */
#pragma once

#include "cli/migrate/daemon.h"

/* The name of the helper's image, container and service. */
#define HELPER "shoal-migrate-helper"
/* The name of what the checks create. It differs, so that a dry run cannot disturb a copy. */
#define PROBE "shoal-migrate-probe"

/* Returns whether the daemon's host can run this host's programs. */
bool helper_fits(const struct daemon *d);
/* Imports a root file system as the image `name`. */
int helper_import(struct daemon *d, const char *name, const void *tar, size_t n, struct err *e);
/* Imports the helper's programs as the image `name`. */
int helper_install(struct daemon *d, const char *name, struct err *e);
/* Imports the helper image and sets `d->helper`, unless that has been done. */
int helper_prepare(struct daemon *d, struct err *e);
/* Removes the helper's container and image and the probes, including those of a killed run. */
int helper_clear(struct daemon *d, struct err *e);
/* Removes the container, image and volume named PROBE. */
int probes_remove(struct daemon *d, struct err *e);

/* A connection to the standard streams of a process in a container. */
struct helper_stream {
	const struct http_client *http;
	int fd;
	long timeout_ms;
	struct http_answer answer; /* holds the output that arrived with the response's headers */
	struct buf errors;         /* the beginning of the standard error */
};
#define HELPER_STREAM ((struct helper_stream){.fd = -1})
#define auto_helper_stream CLEANUP(helper_stream_done) struct helper_stream

/* Sends an attach or exec request. `body` may be NULL. */
int helper_stream_open(struct helper_stream *s, struct daemon *d, const char *path,
		       const char *body, struct err *e);
/* Passes the standard output to `sink` until it ends. A negative result of `sink` stops that. */
int helper_stream_read(struct helper_stream *s, int (*sink)(void *arg, const void *p, size_t n),
		       void *arg, struct err *e);
void helper_stream_done(struct helper_stream *s);

/* A shell script that runs in a container with one volume at /volume. */
struct helper_script {
	struct daemon *daemon;
	const char
		*name; /* of the container and its image: HELPER, or PROBE once it is installed */
	const char *volume, *text;
	bool writes; /* it gets a standard input, and may change the volume */
};

int helper_start(const struct helper_script *script, struct helper_stream *ret, struct err *e);
/* Removes the container after its output has been read. Any error message counts as a failure. */
int helper_finish(const struct helper_script *script, const struct helper_stream *s, struct err *e);
/* Runs the script to its end, and appends its output to `ret`. */
int helper_run(const struct helper_script *script, struct buf *ret, struct err *e);
