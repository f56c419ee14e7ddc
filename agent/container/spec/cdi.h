/*
 * Specifications of the Container Device Interface (CDI), versions 0.3 to 1.1.
 *
 * A vendor's file names its devices "vendor/class=name", and lists the edits that a container needs
 * to use each of them. The files are read for every start, because tools regenerate them when the
 * hardware or the driver changes. These functions block.
 */
#pragma once

#include "base/table/table.h"
#include "runtime/container/spec/spec.h"

struct cdi_node {
	char *path, *host_path, *type, *permissions;
	int64_t major, minor;
	int64_t *file_mode;
	uint32_t uid, gid;
};

struct cdi_mount {
	char *host_path, *container_path, *type;
	struct strs options;
};

struct cdi_hook {
	char *name, *path;
	struct strs args, env;
	int64_t *timeout; /* seconds */
};

struct cdi_edits {
	struct strs env;
	LIST_OF(struct cdi_node) nodes;
	LIST_OF(struct cdi_mount) mounts;
	LIST_OF(struct cdi_hook) hooks;
	char *gids;                                   /* a JSON list of numbers */
	char *intel_rdt, *net_devices, *cgroup_rules; /* JSON; these edits are refused */
};

struct cdi_device {
	char *name;
	struct cdi_edits edits;
};

struct cdi_file {
	char *version, *kind; /* the kind is "vendor/class" */
	LIST_OF(struct cdi_device) devices;
	struct cdi_edits edits; /* for a container that uses any of the devices */
	char *path;
	uint64_t priority; /* the index of its directory */
};

struct cdi {
	LIST_OF(struct cdi_file) files;
	struct err skipped; /* why the last unusable file was skipped */
};

/* Reads the files in `dirs`. A file that cannot be read affects only its own devices. */
void cdi_load(const struct strs *dirs, struct cdi *ret);
void cdi_done(struct cdi *cdi);
bool cdi_has_kind(const struct cdi *cdi, const char *kind);
/*
 * Finds a device by its qualified name. A later directory overrides an earlier one. Returns -EINVAL
 * if there is no such device, or if two files in one directory define it.
 */
int cdi_find(const struct cdi *cdi, const char *name, const struct cdi_file **ret_file,
	     const struct cdi_device **ret, struct err *e);

/*
 * Applies edits to the spec, and appends their group IDs to `groups`. Mounts are appended, so the
 * caller sorts them and drops those that they replace. Returns -EINVAL or -ENOSYS.
 */
int cdi_edits_apply(const struct cdi_edits *edits, struct spec *s, struct spec_strs *groups,
		    struct err *e);
