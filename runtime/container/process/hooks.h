/*
 * OCI lifecycle hooks.
 *
 * A hook is a program named in config.json that receives the container's state as JSON on its
 * standard input. launch.c and init.c run most hooks; shoal-oci runs poststart and poststop.
 */
#pragma once

#include <sys/types.h>

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/spec/spec.h"

/* The container state that a hook receives (runtime-spec, "State"). */
struct hook_state {
	const char *id;
	const char *bundle;
	const char *status; /* "creating", "created", "running", "stopped" */
	pid_t pid;          /* 0: none */
	const struct spec *spec;
	/* The hook's working directory, and its environment if config.json sets none. */
	const char *dir; /* NULL: the bundle */
	char **env;      /* NULL: the caller's */
};

/* Appends the state as one line of JSON. Returns 0 or -EMSGSIZE. */
int hook_state_write(const struct hook_state *s, struct buf *ret);
/* Returns the hook's timeout in milliseconds, or LIMIT_HOOK_MS if it has none. */
int hook_timeout_ms(const struct spec_hook *h);
/*
 * Runs the hooks in order and stops at the first one that exits non-zero, is killed or times out. A
 * hook that times out is killed with its process group. `name`, such as "poststart", is used in
 * messages.
 */
int hooks_run(const struct spec_hook_list *l, const char *name, const struct hook_state *s,
	      struct err *e);
/* Runs all hooks even if some fail, and calls `warn` for each failure. */
void hooks_run_all(const struct spec_hook_list *l, const char *name, const struct hook_state *s,
		   void (*warn)(const void *arg, const char *text), const void *arg);
