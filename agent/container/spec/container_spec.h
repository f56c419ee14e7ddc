/*
 * Builds the shim's input from a container: the OCI spec and shim.json.
 *
 * It also resolves the requested mounts into those stored with the container. Nothing here changes
 * the host.
 */
#pragma once

#include "agent/container/spec/container_namespaces.h"
#include "agent/engine/engine.h"
#include "agent/engine/engine_defaults.h"
#include "runtime/container/shim/shim_config.h"
#include "runtime/container/spec/spec.h"
#include "runtime/image/snapshot/snapshot.h"

struct container_spec_input {
	const struct container *c;
	const struct snapshot *snapshot;
	const struct host_defaults *host; /* for its runtimes and CDI directories; may be NULL */
	const char *cgroup_parent;        /* the default, for containers that set none */
	const char *init;                 /* host path of the init binary */
	const char *netns;                /* path of a network namespace to join, or NULL */
	bool dns;                         /* have the shim create DNS sockets */
	/* Secrets and configs that run_dir_files() writes to `files_dir`, or NULL. */
	const struct engine_files *files;
	const char *files_dir;
	const struct donor_fds *donors; /* namespaces to join; NULL in a dry run */
	/* More mounts, which replace any others with the same destination. */
	const struct spec_mount *mounts;
	size_t n_mounts;
};

/*
 * Fills in the container's cgroup limits. If `all` is set, unset limits get their "unlimited" value
 * for the cgroup version given by `v2`, so that the result can overwrite older limits.
 */
void container_resources(const struct host_config *h, bool all, bool v2,
			 struct spec_resources *ret);
/*
 * Returns the container's cgroup path, below its own cgroup parent or else below `parent`. The
 * caller frees it.
 */
char *container_cgroup_path(const struct container *c, const char *parent);
/* Initializes both outputs, which the caller frees only on success. Returns -EINVAL or -ENOSYS. */
int container_spec_make(const struct container_spec_input *in, struct spec *ret,
			struct shim_config *ret_shim, struct err *e);

/*
 * Appends a process's environment: Docker's default variables, the container's, and `over`, which
 * may be NULL. Later sources override earlier ones.
 */
void container_env(const struct container_config *c, bool tty, const struct strs *over,
		   struct spec_strs *ret);

/*
 * Appends the donor's mounts, except those of type tmpfs, to c->mounts, for
 * container_mounts_make(). They are read-only unless `rw` is set.
 */
void container_mounts_inherit(struct container *c, const struct container *donor, bool rw);
/*
 * Fills c->mounts from HostConfig.Binds, HostConfig.Mounts, the inherited mounts that it already
 * holds, and Config.Volumes, in that order of precedence. Anonymous volumes
 * get 64 hex digits as a name. A volume's source is volumes_root/NAME/_data. Returns -EINVAL or
 * -ENOSYS.
 */
int container_mounts_make(struct container *c, const char *volumes_root, struct err *e);
/*
 * Makes "rslave" the default for bind mounts that overlap the data root, because a private copy
 * would keep volumes mounted after their release. Adds warnings about questionable options.
 */
void container_mounts_adjust(struct container *c, const char *data_root, struct strs *warnings);
/* Returns whether one of two normalized absolute paths is the other, or is below it. */
bool container_paths_overlap(const char *a, const char *b);
/* Returns whether the mount is an anonymous volume that is created with this container. */
bool container_mount_is_anonymous(const struct container *c, const struct container_mount *m);
/* Returns whether `rm -v` applies to the mount: an anonymous volume, also an inherited one. */
bool container_mount_is_disposable(const struct container *c, const struct container_mount *m);
bool container_mount_is_inherited(const struct container *c, const struct container_mount *m);
/* Parses the options of an entry of HostConfig.VolumesFrom. Returns -EINVAL. */
int container_inherit_mode_read(const char *options, bool *ret_rw, struct err *e);
/*
 * These return the mount's entry in HostConfig.Mounts, or in its donor's, and its subpath, or NULL
 * if it has none. `m` must be an element of c->mounts.
 */
const struct mount *container_mount_request(const struct container *c,
					    const struct container_mount *m);
const char *container_mount_subpath(const struct container *c, const struct container_mount *m);
