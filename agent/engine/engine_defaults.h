/*
 * Host-wide defaults for containers.
 *
 * The engine copies them into the settings of each container, including tasks, when it creates the
 * container. A later change of the defaults therefore does not affect existing containers. The
 * exceptions are looked up at each start: host gateways, runtimes' paths and CDI directories.
 */
#pragma once

#include "model/host/container.h"
#include "model/host/userns.h"

struct engine;

/* An OCI runtime that containers can select with HostConfig.Runtime. */
struct oci_runtime {
	char *name;
	char *path; /* a path, or a name to look up in $PATH; the program may be missing */
	struct strs args;
};

/* A member that is NULL, 0 or empty selects the built-in default. */
struct host_defaults {
	struct log_config log; /* the options apply only to containers that use this driver */
	LIST_OF(struct ulimit) ulimits;
	int64_t shm_size;      /* bytes */
	int64_t *stop_timeout; /* seconds */
	bool no_new_privileges;
	char *seccomp; /* "unconfined", or a profile as JSON */
	char *ipc_mode, *cgroupns_mode;
	struct id_maps *userns_remap;
	struct id_range userns_pool; /* the host IDs for shoal.userns=auto */
	struct strs host_gateways;   /* the addresses for "host-gateway" in ExtraHosts */
	LIST_OF(struct oci_runtime) runtimes;
	char *default_runtime;         /* the name of one of `runtimes` */
	struct strs cdi_spec_dirs;     /* the daemon fills in the default; empty disables CDI */
	struct strmap overlay_options; /* for overlay networks that are created through this host */
	int64_t build_cache_max;       /* bytes, as for build_cache_limit() */
	bool build_deny_host_network, build_deny_insecure; /* see struct build_host */
};

/* Returns the engine's defaults, never NULL. The caller must not free them. */
const struct host_defaults *engine_defaults(const struct engine *engine);
/* Adds the defaults to `c` wherever it has no setting of its own. */
void engine_defaults_apply(const struct engine *engine, struct container_create *c);
/* Appends the ExtraHosts in `hosts` to `ret`, with the configured addresses for "host-gateway". */
void engine_extra_hosts(const struct engine *engine, const struct strs *hosts, struct strs *ret);
