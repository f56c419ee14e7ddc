/*
 * The process of a RUN step, as the builder hands it to the daemon (build_host.run).
 */
#pragma once

#include "base/cancel.h"
#include "builder/common/progress.h"
#include "builder/common/request.h"
#include "runtime/container/root/mount_overlay.h"

enum build_mount_kind {
	BUILD_MOUNT_HOST,   /* the host's `path`, or `subpath` inside it */
	BUILD_MOUNT_LAYERS, /* `path` inside `layers`; writable if they have an upper directory */
	BUILD_MOUNT_TMPFS,  /* of `size` bytes, or the kernel's default if that is 0 */
	BUILD_MOUNT_FILE,   /* a read-only file with `data`, which never reaches a disk */
};

/* It owns none of its members. */
struct build_mount {
	enum build_mount_kind kind;
	const char *target;
	bool is_dir, read_only;
	const char *path, *subpath;
	struct mount_layers layers;
	int64_t size;
	struct bytes data;
	uint32_t mode, uid, gid; /* of a file */
};

struct build_process {
	const struct strs *args;
	const struct strs *env;
	/* More variables, each ending with a NUL. They are never written to a disk. */
	struct bytes secret_env;
	const char *user; /* resolved in the root; NULL for root */
	const char *cwd;

	struct mount_layers root;
	const char *scratch_dir; /* on the same disk as `root`; it is removed afterwards */
	const struct build_mount *mounts;
	size_t n_mounts;

	const struct build_run_options *options;
	const char *network; /* replaces options->network */
	bool privileged;
	/* Use a container's usual host name and writable network files, instead of BuildKit's. */
	bool classic;

	/* Receives the output. The process waits while this blocks. */
	void (*output)(void *arg, enum build_log_stream stream, const void *p, size_t n);
	void *arg;
	struct cancel *cancel;
};

struct build_exit {
	int code;
	bool not_executed;        /* the program could not be executed; the code is 126 or 127 */
	char reason[ERR_MSG_MAX]; /* why it failed, if more is known than the code */
};
