/*
 * The steps of the shim that depend on the container's runtime and hooks.
 *
 * They use Shoal's own runtime (launch.h), or the external one that shim.json names (external.h).
 */
#pragma once

#include "runtime/container/shim/shim.h"

/*
 * Creates the container. It may change the spec and `l`, and takes over `runtime`. Sets
 * *ret_exit_code to 126 or 127 if it already finds that the program cannot be executed.
 */
int shim_launch_create(struct shim *s, struct launch *l, struct spec *spec,
		       struct external *runtime, int *ret_exit_code, struct err *e);
/*
 * Creates an exec process with an external runtime. The program runs at once, so this sets s->held,
 * which keeps its output and exit status back until the start is requested.
 */
int shim_launch_external_exec(struct shim *s, const struct launch *l, struct spec *spec,
			      const struct external *runtime, int *ret_exit_code, struct err *e);
/* Starts the program. The outcome arrives as after launch_start(). */
int shim_launch_start(struct shim *s, struct err *e);
/* These run the poststart and the poststop hooks. The second also releases the runtime's state. */
void shim_launch_started(struct shim *s);
void shim_launch_ended(struct shim *s);
