/*
 * Restoring host paths (host_sources.h), as a part of an installation (installation.h).
 *
 * restic writes each path's files into a *stage*, a hidden directory on the path's own file system.
 * The stage is beside the path, or inside it if the path is a mount point. A *switch* then moves
 * the directory's entries into a second hidden directory, and the staged entries into their place.
 * The directory itself stays, and so does whatever is spared. These functions block.
 */
#pragma once

#include "agent/mover/files/host_sources.h"
#include "base/cancel.h"

struct path_restore {
	char *path, *real;
	char *stage;
	bool staged;        /* the stage has the files; a snapshot has none of a socket */
	bool existed;       /* the real path did when the installation was planned */
	char *kept;         /* the directory that gets the old files under the path's name */
	struct strs pinned; /* real paths that stay where they are */
};

struct path_restores {
	LIST_OF(struct path_restore) list;
};
extern const struct table path_restores_table;

void path_restores_done(struct path_restores *r);

/*
 * Creates the stages of the order's host paths, after it has recorded them in the copy `dir`. It
 * fills the zeroed `ret`, which the caller always frees.
 */
int path_restores_begin(const struct engine *engine, const struct volume_order *o,
			const char *repository, const char *dir, struct path_restores *ret,
			struct err *e);
/* Opens the stage, unless it is a link or another user's. Returns a descriptor or -errno. */
int path_stage_open(const struct path_restore *p, struct err *e);
/* Checks and syncs what restic has restored from the snapshot's host path `saved`. */
int path_stage_complete(struct path_restore *p, const char *saved, struct cancel *cancel,
			struct err *e);
/* Stores the record in the copy. */
int path_restores_write(const char *dir, const struct path_restores *r, struct err *e);
/* Reads it into the zeroed `ret`, which stays empty if there is none. */
int path_restores_read(const char *dir, struct path_restores *ret, struct err *e);
/* Deletes the stages of the copy. They never hold what a switch has replaced. */
int path_stages_remove(const char *dir, struct err *e);

/* Fills the zeroed `ret` with the copy's staged paths, and everything that their switch needs. */
int path_restores_plan(const char *dir, const struct volume_order *o, int64_t now_ns,
		       struct path_restores *ret, struct err *e);
/* Moves the staged files into place, or everything back, from any state in between. */
int paths_switch(const char *dir, const struct path_restores *r, bool forward, struct err *e);
/* Returns where the old files of the path are after a switch. The caller frees it. */
char *path_restore_kept(const struct path_restore *p);
