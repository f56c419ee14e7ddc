/*
 * The plan of a build: a Dockerfile as a graph of steps.
 *
 * Planning parses the Dockerfile, finds the stages that the target needs, expands all variables and
 * computes the image configurations. It does no I/O itself. In a plan, a stage exists once for each
 * platform, and depends only on stages with a lower index. An image that COPY --from or a mount
 * names is a stage without steps. In a classic build, the ARG instructions before the first FROM
 * are the steps of a stage of their own.
 */
#pragma once

#include "builder/cache/cache.h"
#include "builder/common/progress.h"
#include "builder/common/request.h"
#include "runtime/image/format/config.h"

enum plan_source_kind {
	PLAN_CONTEXT, /* the build context, or a named one */
	PLAN_URL,     /* a single file, named `filename` */
	PLAN_GIT,
};

/* Files from outside. Each context is one source, however many steps read it. */
struct plan_source {
	enum plan_source_kind kind;
	char *name;     /* of a named context; otherwise NULL */
	char *location; /* a URL, or the value of a named context; NULL for the build context */
	struct strs
		paths; /* PLAN_CONTEXT: the paths and wildcards that steps read; empty for all */
	char *filename;
	char *checksum; /* may be NULL */
	bool keep_git_dir;
};

enum plan_input_kind { PLAN_NOTHING, PLAN_STAGE, PLAN_SOURCE };

/* The stage or source that a part of a step reads. */
struct plan_input {
	enum plan_input_kind kind;
	uint32_t index;
};

/* A file that the Dockerfile contains as a here-document. */
struct plan_file {
	char *name;
	char *content;
};

/* One source argument of COPY or ADD. */
struct plan_copy_item {
	struct plan_input input; /* PLAN_NOTHING for a here-document */
	char *path;              /* in the input, as written; may have wildcards and "/./" */
	struct plan_file file;
	bool unpack; /* extract it if it is a tar archive */
};

struct plan_copy {
	LIST_OF(struct plan_copy_item) items;
	char *dest;  /* absolute and clean, but ends in '/' if it was written as a directory */
	char *chown; /* "user[:group]", or NULL */
	char *chmod; /* octal or symbolic, or NULL */
	struct strs exclude;
	bool link, parents;
	bool same_group; /* `chown` is one name, which also selects the group of that name */
	bool classic;    /* the rules of Docker's classic builder apply */
};

enum plan_mount_type {
	PLAN_MOUNT_BIND,
	PLAN_MOUNT_CACHE,
	PLAN_MOUNT_TMPFS,
	PLAN_MOUNT_SECRET,
	PLAN_MOUNT_SSH,
};

/* A new cache takes this attribute from the directory that it starts with. */
#define PLAN_FROM_SOURCE UINT32_MAX

/* A RUN --mount, with all defaults filled in. */
struct plan_mount {
	enum plan_mount_type type;
	char *target;            /* absolute; NULL for a secret that is only a variable */
	struct plan_input input; /* what is bound, or what a new cache starts with */
	char *source;            /* the path in `input`, or in a cache without one */
	char *id;                /* cache, secret, ssh */
	char *env;               /* the variable that receives a secret, or NULL */
	enum cache_sharing sharing;
	bool read_only, required;
	uint32_t mode, uid, gid; /* each may be PLAN_FROM_SOURCE */
	int64_t size;            /* tmpfs, in bytes; 0 for the default */
};

enum plan_network { PLAN_NETWORK_DEFAULT, PLAN_NETWORK_NONE, PLAN_NETWORK_HOST };

struct plan_run {
	struct strs args;
	struct strs env;       /* "NAME=value", from ENV and ARG, with PATH and SSH_AUTH_SOCK */
	struct strs proxy_env; /* proxy settings, which are not part of the cache key */
	char *user;            /* may be NULL */
	char *cwd;
	struct strs volumes; /* directories that a classic build creates if they are missing */
	bool classic;        /* the command sees other files, so its cache key must differ */
	/* A here-document with a "#!" line, which is mounted as the executable /dev/pipes/NAME. */
	struct plan_file script;
	LIST_OF(struct plan_mount) mounts;
	enum plan_network network;
	bool insecure;
};

/* The directory of WORKDIR. What is missing of it is created for `user`. */
struct plan_mkdir {
	char *path;
	char *user; /* may be NULL */
};

/*
 * A step's binary encoding is part of its cache key. It has everything that determines the result
 * except the inputs' indexes and content, and nothing else.
 */
extern const struct table plan_copy_table, plan_run_table, plan_mkdir_table;

/* An instruction. At most one of `run`, `copy` and `mkdir` is set; if none, it changes no files. */
struct plan_step {
	struct plan_run *run;
	struct plan_copy *copy;
	struct plan_mkdir *mkdir;
	char *name;        /* as BuildKit shows it: "[build 2/3] RUN make"; NULL if it does not */
	char *instruction; /* as written, on one line */
	char *history;     /* its created_by; NULL if it adds no history entry */
	struct build_lines lines;
};

struct plan_stage {
	char *name;     /* may be NULL */
	char *platform; /* "linux/amd64" */
	/* Of a target: the requested platform, which FROM --platform does not change; or NULL. */
	char *requested;
	/* It starts from another stage, from an image, or else from nothing. */
	struct plan_input base;
	struct build_state image;
	struct plan_step
		from; /* its FROM line; `name` is NULL if BuildKit shows no vertex for it */
	LIST_OF(struct plan_step) steps;
	/* After the last step. Its rootfs and history are still those of the base image. */
	struct image_config config;
	bool no_cache;
};

struct plan_warning {
	char *message;
	struct build_lines lines;
};

struct plan {
	LIST_OF(struct plan_stage) stages;
	LIST_OF(struct plan_source) sources;
	LIST_OF(uint32_t) targets; /* the resulting stage for each requested platform */
	LIST_OF(struct plan_warning) warnings;
	int64_t *epoch_s; /* SOURCE_DATE_EPOCH, from the request or a global ARG; may be NULL */
};
/* Its JSON form is for tests, and omits the targets. */
extern const struct table plan_table;

/* An image that a Dockerfile refers to. */
struct plan_image {
	struct image_config config;
	struct build_state state;
	char *name; /* for display: "docker.io/library/alpine:latest" */
};

struct plan_options {
	const char *filename; /* for messages */
	const char *text;     /* the Dockerfile as it was saved */
	size_t n;
	const struct build_request *request;
	/*
	 * Finds an image for a platform and fills in the zeroed `ret`, which the planner then owns.
	 * `ref` is an image reference or "input:KEY". It is called once for each pair.
	 */
	int (*resolve)(void *arg, const char *ref, const char *platform, struct plan_image *ret,
		       struct err *e);
	void *arg;
};

/*
 * Creates the plan in the zeroed `ret`. On failure, `ret` stays zeroed, `*ret_lines` are the lines
 * at fault, and the message starts with the file and the line if there is one.
 */
int plan_make(const struct plan_options *options, struct plan *ret, struct build_lines *ret_lines,
	      struct err *e);
void plan_done(struct plan *plan);

/* Returns whether `text` is the URL of a git repository, with an optional query and fragment. */
bool plan_is_git_url(const char *text);
