/*
 * Running a container with an external OCI runtime, such as runc or crun.
 *
 * The runtime is called with runc's command line: create, start, exec and delete. The caller must
 * be a child subreaper, so that the runtime's process becomes its child. From then on it handles
 * that process and its cgroup as if launch_create() had created them.
 *
 * The files below the container's runtime directory:
 *   rootfs/, shm/   mount points, which are used only in the caller's own mount namespace
 *   bundle/         config.json as the runtime needs it
 *   state/          the runtime's --root
 */
#pragma once

#include "runtime/container/launch/external_config.h"
#include "runtime/container/launch/launch.h"

/*
 * Creates the container, after moving the caller into a new mount namespace. `spec` is l->spec,
 * which this adapts to the runtime. The working directory must be the container's. Sets
 * *ret_exit_code to 126 or 127 if the runtime cannot execute the program.
 */
int external_create(const struct external *x, const struct launch *l, struct spec *spec,
		    struct launched_container *ret, int *ret_exit_code, struct err *e);
/* Executes the container's program. After a success, launch_result() returns 0 immediately. */
int external_start(const struct external *x, struct err *e);
/*
 * Runs spec->process in the container. Unlike launch_exec(), it starts the program at once. After a
 * failure, *ret_exit_code is 126 or 127. The working directory must be the exec's own.
 */
int external_exec(const struct external *x, const struct launch *l, struct spec *spec,
		  struct launched_container *ret, int *ret_exit_code, struct err *e);
/* Has the runtime release the container and run its poststop hooks, and unmounts the root. */
void external_delete(const struct external *x);

/* ---- external_bundle.c ---- */

/* Mounts the root and writes bundle/config.json. */
int external_bundle_write(const struct external *x, const struct launch *l, struct spec *spec,
			  struct err *e);
/* Writes process.json for an exec. */
int external_process_write(const struct external *x, const struct launch *l, struct spec *spec,
			   struct err *e);
