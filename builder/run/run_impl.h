/*
 * The parts of a RUN step that this module's files share.
 */
#pragma once

#include "builder/run/process.h"
#include "builder/run/run.h"

struct ssh_socket;

/* A step's mounts and variables, and what must exist for them while it runs. */
struct run_mounts {
	const struct build_job *job;
	const struct run_step *step;
	const struct build_workspace *workspace;

	LIST_OF(struct build_mount) list;
	struct strs env;
	struct bytes secret_env; /* see build_process */

	struct cache_dir **caches; /* for each of the plan's mounts; two may have the same one */
	LIST_OF(struct bytes) secrets;
	LIST_OF(struct ssh_socket *) sockets;
	struct strs texts; /* owns the paths that were computed for `list` */
};

/* ---- mounts.c ---- */

/* Fills in `m`, of which the first three members are set. Always call run_mounts_done(). */
int run_mounts_open(struct run_mounts *m, struct err *e);
void run_mounts_done(struct run_mounts *m);

/* ---- cache_mounts.c ---- */

/* Opens the directories of all cache mounts. It may wait for other steps. */
int run_caches_open(struct run_mounts *m, struct err *e);
void run_caches_close(struct run_mounts *m);

/* ---- stubs.c ---- */

/* The mount points that the image lacks. */
struct run_stubs {
	struct build_workspace workspace; /* has them in its upper directory; zeroed if none */
	struct strs paths; /* of them and their missing parents, children first, without symlinks */
	struct strs lowers; /* the step's lower directories, including the stubs */
};

/* Creates the missing mount points, working directory and volumes. `ret` must be zeroed. */
int run_stubs_create(const struct run_mounts *m, struct run_stubs *ret, struct err *e);
/* Removes the stubs that the step has copied to `upper` but left empty. */
void run_stubs_remove(const struct run_stubs *stubs, const char *upper);
void run_stubs_done(struct run_stubs *stubs);

/* ---- platforms.c ---- */

/* Appends the platforms that have a usable emulator in this binfmt_misc directory. */
void run_emulated_platforms(const char *binfmt_dir, struct strs *ret);
/* Returns whether run_platforms() has one that can run programs for `platform`. */
bool run_platform_is_supported(const char *platform);

/* ---- run.c ---- */

/* Returns the step's arguments, joined by spaces and shortened for a message. */
char *run_command_text(const struct plan_run *run);
