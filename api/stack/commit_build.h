/*
 * Building the images of a commit from its checkout. This header is private to the module.
 *
 * The builds run one after another on a thread of the builder. No tag moves before all have
 * succeeded. The images may be garbage-collected in spite of their tags, since each commit can have
 * new ones.
 */
#pragma once

#include <uv.h>

#include "model/wire/compose.h"

struct builder;
struct commit_builds;

/* `message` explains a failure, and may have several lines. A failed RUN step gives -ENOEXEC. */
typedef void (*commit_built_fn)(void *arg, int status, const char *message);

/* The checkout and the reading must stay unchanged until `done` is called. */
struct commit_builds_config {
	uv_loop_t *loop;
	struct builder *builder;
	int checkout;
	const struct compose_reading *reading;
	unsigned limit_s; /* beyond it, the builds fail with -ETIME */
	/* Called from the event loop after the builds. If it fails, no tag moves. */
	int (*approve)(void *arg, struct err *e);
	commit_built_fn done;
	void *arg;
};

/* Starts the builds, which are valid until `done` is called from the event loop. */
struct commit_builds *commit_builds_start(const struct commit_builds_config *config);
/* Makes the builds end soon. `done` is still called. Accepts NULL. */
void commit_builds_cancel(struct commit_builds *all);
