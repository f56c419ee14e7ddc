/*
 * Docker's container defaults.
 *
 * These are the settings that Docker gives every container unless told otherwise. They follow the
 * oci package of moby 28 and runtime-spec 1.2.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "runtime/container/spec/spec.h"

struct default_mount {
	const char *destination;
	const char *type;
	const char *source;
	const char *options; /* comma-separated */
};

struct default_device_rule {
	bool allow;
	char type;
	int64_t major; /* -1: any */
	int64_t minor;
	const char *access;
};

struct container_defaults {
	const struct default_mount *mounts; /* terminated by a NULL destination */
	const char *const *masked_paths;    /* this list and the next three are NULL-terminated */
	const char *const *readonly_paths;
	const char *const *capabilities;
	const char *const *namespaces;
	const struct default_device_rule *device_rules; /* terminated by type 0 */
	const char *path_env;                           /* "PATH=..." */
	int64_t shm_size;                               /* size of /dev/shm in bytes */
};

extern const struct container_defaults container_defaults;

/*
 * Initialises `s` with Docker's defaults for an unprivileged container: mounts, masked and
 * read-only paths, capabilities, new namespaces and device rules. The caller adds the process,
 * root, hostname, limits and cgroupsPath, and calls spec_done().
 */
void spec_set_defaults(struct spec *s);
/*
 * Sets the bounding, effective and permitted sets to the NULL-terminated list `caps`, and empties
 * the inheritable and ambient sets.
 */
void spec_set_capabilities(struct spec *s, const char *const *caps);
