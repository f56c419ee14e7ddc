/*
 * Building a container's root file system.
 *
 * The container's init sets up the root, the mounts, /dev, and the masked and read-only paths, and
 * then pivots into it. init.c calls rootfs_open(), rootfs_mount(), rootfs_console() and
 * rootfs_enter(), in that order. Every step works on descriptors.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "runtime/container/root/mount_overlay.h"
#include "runtime/container/spec/spec.h"

struct cgroup;

struct rootfs {
	const struct spec *spec;
	const struct cgroup *cgroup; /* the container's cgroup, to be bind-mounted; or NULL */
	bool own_cgroupns;
	bool own_userns; /* mknod is not allowed, so the host's devices are bind-mounted */
	bool no_pivot;
	bool from_empty; /* the namespace is a copy of the empty one, without the host's mounts */
	const struct mount_layers *layers; /* NULL or empty: use spec->root.path */
	int root;                          /* the root mount */
	int proc;                          /* a private procfs for the container's PID namespace */
	int dev;                           /* /dev if it is a tmpfs created here, else -1 */
	int null;          /* a null device (1:3) that the container cannot have replaced */
	bool null_of_host; /* `null` is the host's and must be mounted read-only */
	int *sources;      /* per entry of spec->mounts: a detached bind mount, or -1 */
	bool *late_ro;     /* per entry: becomes read-only in rootfs_enter() */
	int *mounted;      /* per entry: the mount of a new file system, or -1 */
	int *devices; /* with own_userns: mounts of the host's devices, default devices first */
	int *groups;  /* with from_empty, per v1 hierarchy: a mount of the cgroup, or -1 */
};

#define ROOTFS_INIT ((struct rootfs){.root = -1, .proc = -1, .dev = -1, .null = -1})

/*
 * Opens everything that the container needs from the host: bind mount sources (with their ID
 * mappings), the root and devices. rootfs_open() calls this unless the parent already has.
 */
int rootfs_sources(struct rootfs *r, struct err *e);
/*
 * Returns true if the parent must call rootfs_sources() because the init would lack the privileges:
 * the parent is root, and the container has a user namespace or ID-mapped mounts.
 */
bool rootfs_needs_parent(const struct spec *s);
void rootfs_done(struct rootfs *r);
/* Returns a mount namespace without the host's mounts, or -1. The caller must have one thread. */
int rootfs_empty_create(void);
/*
 * Moves an init from the host's mount namespace into a new one, before rootfs_open(). That is a
 * copy of `empty` if the container's mounts and the kernel allow it, and otherwise of the host's.
 */
int rootfs_empty_enter(struct rootfs *r, int empty, struct err *e);
/*
 * Makes the mount namespace private and attaches the root over the working directory, which
 * launch.c has chosen.
 */
int rootfs_open(struct rootfs *r, struct err *e);
/* Creates all mounts, devices and /dev symlinks. The caller must already be in its cgroups. */
int rootfs_mount(struct rootfs *r, struct err *e);
/* Opens a private procfs as r->proc. rootfs_open() does this for a new container. */
int rootfs_open_proc(struct rootfs *r, struct err *e);
/* Opens a pseudo-terminal in the container's devpts. The caller owns both descriptors. */
int rootfs_open_terminal(struct rootfs *r, int *ret_master, int *ret_slave, struct err *e);
/* The same, and bind-mounts the slave on /dev/console. */
int rootfs_console(struct rootfs *r, int *ret_master, int *ret_slave, struct err *e);
/* The character devices in every container's /dev. */
#define ROOTFS_DEFAULT_DEVICES 6
extern const struct rootfs_device {
	const char *name;
	unsigned int major, minor;
} rootfs_default_devices[ROOTFS_DEFAULT_DEVICES];
/*
 * Copies the contents of the directory `from` into `to`. If `take_mode` is set, `to` also gets the
 * mode and owner of `from`.
 */
int rootfs_copy_up(int from, int to, bool take_mode, struct err *e);
/* Gives the directory `to` the owner and mode of `from`. */
int rootfs_copy_mode(int from, int to, struct err *e);
bool rootfs_is_bind(const struct spec_mount *m);
/* Returns whether /dev is a directory of the host, in which nothing may be created. */
bool rootfs_dev_is_bind(const struct rootfs *r);
/*
 * linux.mountLabel: check that SELinux is available, add the label to the options of a new file
 * system, and set it on a file system that has no such option.
 */
int rootfs_check_label(const struct rootfs *r, struct err *e);
void rootfs_add_label(const struct rootfs *r, const char *type, struct spec_strs *params);
int rootfs_set_label(const struct rootfs *r, const char *type, int fd, struct err *e);
/* Applies sysctls and masked and read-only paths, then pivots into the root and changes to "/". */
int rootfs_enter(struct rootfs *r, struct err *e);

/* Internal steps, implemented in rootfs_dev.c and rootfs_mask.c. */
int rootfs_fill_dev(struct rootfs *r, int dev, struct err *e);
int rootfs_fill_image_dev(struct rootfs *r, struct err *e); /* skipped if /dev is a bind mount */
int rootfs_make_devices(struct rootfs *r, struct err *e);
int rootfs_mask(struct rootfs *r, struct err *e);
/* Internal step: mounts the cgroup hierarchies on `target` for a mount of type "cgroup". */
int rootfs_cgroup_mount(struct rootfs *r, const struct spec_mount *m, uint64_t attrs, int target,
			struct err *e);
