/*
 * The OCI runtime of a container.
 *
 * HostConfig.Runtime names one of the daemon's configured runtimes, or else Shoal's own.
 */
#pragma once

#include "agent/engine/engine_defaults.h"
#include "runtime/container/shim/shim_config.h"

/* Returns whether the name is empty or one of the names of Shoal's own runtime. */
bool runtime_is_builtin(const char *name);
/*
 * Selects the runtime in `shim`. For an external runtime or a spec with hooks, it also gives the
 * root a path below the runtime directory `dir`. Returns -EINVAL. It blocks.
 */
int container_runtime_set(const struct host_defaults *host, const char *name, const char *dir,
			  struct spec *s, struct shim_config *shim, struct err *e);
