/*
 * Turns a container into the two documents that its shim reads: the OCI configuration and
 * shim.json. Pure, except that it looks at devices. It also turns the mounts that a user asked for
 * into those that the container keeps. Called by container_create.c and container_start.c.
 */
#pragma once

#include "agent/engine/engine.h"
#include "runtime/container/shim/shim_config.h"
#include "runtime/container/spec/spec.h"
#include "runtime/image/snapshot/snapshot.h"

struct container_spec_input {
	const struct container *c;
	const struct snapshot *snapshot;
	const char *cgroup_parent; /* for containers that name none */
	const char *init;          /* where the host has the init, for containers that want one */
	const char *netns;         /* path of the network namespace that it shares, or NULL */
	bool dns;                  /* the shim makes DNS sockets */
	const struct engine_files *files; /* files of the swarm, in files_dir as run_dir_files()
					     writes them; NULL: none */
	const char *files_dir;
	const char *log_attributes; /* of log_attributes_make(), or NULL */
};

/*
 * The limits of a container for its control group. With `all`, what has no limit is set to its
 * value without one (`v2`: in the units of that version), so that it can be written over older
 * limits.
 */
void container_resources(const struct host_config *h, bool all, bool v2,
			 struct spec_resources *ret);
/*
 * The path of its control group: below the parent that it names, otherwise below `parent`. free()
 * it.
 */
char *container_cgroup_path(const struct container *c, const char *parent);
/* Both outputs are initialised here, and are to be freed only after 0. -EINVAL, -ENOSYS. */
int container_spec_make(const struct container_spec_input *in, struct spec *ret,
			struct shim_config *ret_shim, struct err *e);

/*
 * Adds the environment of a process in the container: Docker's own variables, the container's, and
 * `over` (NULL: none), each laid over what came before.
 */
void container_env(const struct container_config *c, bool tty, const struct strs *over,
		   struct spec_strs *ret);

/*
 * Fills c->mounts from HostConfig.Binds and .Mounts and Config.Volumes. Volumes without a name get
 * one (64 hex); the source of a volume is volumes_root/NAME/_data. -EINVAL, -ENOSYS.
 */
int container_mounts_make(struct container *c, const char *volumes_root, struct err *e);
/*
 * Whether it is a volume that was made because the user named none: it is removed with its
 * container.
 */
bool container_mount_is_anonymous(const struct container *c, const struct container_mount *m);
/*
 * Its entry in HostConfig.Mounts, or NULL; and the part of the volume that it asks for, NULL: all.
 * `m` must be an element of c->mounts.
 */
const struct mount *container_mount_asked(const struct container *c,
					  const struct container_mount *m);
const char *container_mount_subpath(const struct container *c, const struct container_mount *m);
