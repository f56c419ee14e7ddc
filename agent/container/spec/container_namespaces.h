/*
 * The PID, IPC and UTS namespace modes of a container.
 *
 * Each namespace is new, the host's ("host"), or that of a donor ("container:NAME"). The IPC mode
 * also decides what is mounted on /dev/shm.
 */
#pragma once

#include "model/host/container.h"
#include "runtime/container/spec/spec.h"

enum namespace_kind { NAMESPACE_PID, NAMESPACE_IPC, NAMESPACE_UTS, NAMESPACE_KINDS };

#define NAMESPACE_MODE_DONOR "container:"

/* Open namespaces of a container's donors. Unused entries are -1. */
struct donor_fds {
	int namespaces[NAMESPACE_KINDS];
	int shm;  /* the mount namespace that holds the IPC donor's /dev/shm */
	int user; /* the user namespace of all donors */
};
#define DONOR_FDS_INIT ((struct donor_fds){{-1, -1, -1}, -1, -1})

/* Returns the kind's name in the OCI spec and in /proc/PID/ns. */
const char *namespace_name(enum namespace_kind kind);
/* Returns the name or ID of the donor, or NULL if there is none. The caller must not free it. */
const char *namespace_donor(const struct host_config *h, enum namespace_kind kind);
/* Returns whether the namespace is the host's or a donor's. */
bool namespace_is_shared(const struct host_config *h, enum namespace_kind kind);
/* Validates the modes and the settings that conflict with them. Returns 0 or -EINVAL. */
int namespace_modes_check(const struct container_create *c, struct err *e);
/* Removes a namespace from the spec, so that the container stays in the host's. */
void namespace_drop(struct spec *s, const char *type);
/*
 * Applies the modes to the spec's namespaces, hostname and /dev/shm. Call it before adding the
 * user's mounts. `donors` is NULL in a dry run, and must otherwise stay open until the shim is
 * ready.
 */
void namespace_modes_apply(const struct host_config *h, const struct donor_fds *donors,
			   struct spec *s);
