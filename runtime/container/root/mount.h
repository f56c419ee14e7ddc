/*
 * Descriptor-based mounts.
 *
 * A mount is created detached with fsopen() or open_tree(), given its attributes, and then attached
 * to a target that is also a descriptor. No function here takes a path inside a container's root.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/mount.h>

#include "base/err.h"
#include "runtime/container/spec/spec.h"

/* The MOUNT_ATTR_* flags that take a right away. A bind mount keeps those of its source. */
#define MOUNT_RESTRICTIONS                                                              \
	(MOUNT_ATTR_RDONLY | MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV | MOUNT_ATTR_NOEXEC | \
	 MOUNT_ATTR_NOSYMFOLLOW)

/* The parsed `options` of a mount in config.json. */
struct mount_options {
	uint64_t set; /* MOUNT_ATTR_* for this mount only */
	uint64_t clear;
	uint64_t rec_set; /* the same, applied recursively ("rro", ...) */
	uint64_t rec_clear;
	bool bind;
	bool recursive;       /* rbind */
	bool remount;         /* modifies an existing mount */
	uint64_t propagation; /* MS_PRIVATE, ... or 0 */
	bool propagation_rec;
	bool idmap; /* an ID-mapped mount */
	bool idmap_rec;
	bool copy_up;            /* a tmpfs that starts with a copy of the directory it covers */
	struct spec_strs params; /* file system options: "key" or "key=value" */
};

void mount_options_done(struct mount_options *o);
/*
 * Parses the options of `m`; free them with mount_options_done(). As with mount(2), file system
 * options have no effect on a bind mount. There, "rw", "suid", "dev" and "exec" only cancel an
 * earlier option, and never lift a restriction of the source.
 */
int mount_options_parse(const struct spec_mount *m, struct mount_options *ret, struct err *e);

/*
 * Creates a detached mount of a new file system with the MOUNT_ATTR_* flags `attrs`. Returns a
 * descriptor or -errno.
 */
int mount_new(const char *type, const char *source, const struct spec_strs *params, uint64_t attrs,
	      struct err *e);
/* The same for a context `fs` from fsopen(), which the caller keeps. */
int mount_create(int fs, const char *type, const struct spec_strs *params, uint64_t attrs,
		 struct err *e);
/* Returns the name of the i-th known option, or NULL past the last. Used by `features`. */
const char *mount_option_name(size_t i);
/* Creates a detached bind mount of a host path. Returns a descriptor or -errno. */
int mount_clone_path(const char *path, bool recursive, struct err *e);
/* The same for a descriptor, which may be O_PATH. */
int mount_clone_fd(int fd, bool recursive);
/* Sets and clears MOUNT_ATTR_* flags, and sets the propagation (MS_*) unless it is 0. */
int mount_set(int fd, uint64_t set, uint64_t clear, uint64_t propagation, bool recursive);
/* Makes a mount ID-mapped with the maps of a user namespace. */
int mount_set_idmap(int fd, int userns_fd, bool recursive);
/* Applies the attributes and the propagation in `o`, but not the ID mapping. */
int mount_set_options(int fd, const struct mount_options *o, struct err *e);
/* Implements "remount": reconfigures the mount at the target, `path`, and its file system. */
int mount_change(int target_fd, const char *path, const struct mount_options *o, struct err *e);
/* Attaches a detached mount to the target. */
int mount_attach(int fd, int target_fd);
