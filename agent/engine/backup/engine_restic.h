/*
 * Runs one restic command on a backup repository, in a jail. Use it on the event loop.
 *
 * A run costs a key derivation of about half a second, unless its key is from engine_restic_key.h.
 * If the repository is locked, stale locks are removed and the command is repeated, for at most
 * LIMIT_RESTIC_LOCK_S.
 */
#pragma once

#include "base/buf.h"
#include "model/swarm/backup/repository.h"

struct engine;
struct restic;
struct tool_mount;

/* The commands, with the members of struct restic_command that they use. */
enum restic_op {
	RESTIC_VERSION,
	RESTIC_INIT,
	RESTIC_CAT_CONFIG,
	RESTIC_UNLOCK,

	RESTIC_SNAPSHOTS, /* prints as JSON those with `id`, `ids` or all `with_tags` */
	RESTIC_STATS,     /* `id` */
	RESTIC_BACKUP,    /* `backup`, and `paths` or else the input as `file` */
	RESTIC_RETAG,     /* `id`, `add_tag`, `remove_tag` */
	RESTIC_RESTORE,   /* `id`, `paths`, `verify`; into `dir` */
	RESTIC_DUMP,      /* `id`, `file` */
	RESTIC_LS,     /* `id`, `file`; prints it and all below it, as one JSON object in a line */
	RESTIC_FORGET, /* `id` or `ids` */
	RESTIC_PRUNE,
	RESTIC_CHECK, /* `subset` */

	/* These print the names of the repository's files, one in a line, and decrypt none. */
	RESTIC_LIST_SNAPSHOTS,
	RESTIC_LIST_PACKS,
	RESTIC_LIST_INDEX,
	RESTIC_LIST_KEYS,

	RESTIC_KEY_LIST,   /* prints JSON */
	RESTIC_KEY_ADD,    /* `user`, `new_password` */
	RESTIC_KEY_REMOVE, /* `id` */
	RESTIC_CAT_KEY,    /* `id` */
	RESTIC_CAT_MASTER_KEY,
	RESTIC_OPS
};

/* When a snapshot was taken, by the two clocks from which retention can detect a wrong date. */
struct restic_date {
	int64_t wall_ns; /* with 0, restic uses the present time, and no uptime is recorded */
	int64_t uptime_ms;
};

/* What a new snapshot records besides its files. model/swarm/backup/restic_snapshot.h has the tags.
 */
struct restic_backup {
	const char *host;
	struct strs tags;
	uint64_t sequence; /* or 0 */
	struct restic_date date;
	const char *parent; /* the snapshot whose unchanged files are not read again */
	bool force;         /* without `parent`, restic does not choose one itself */
};

/* Everything is copied, including the descriptors. Only the first two and `done` are required. */
struct restic_command {
	/* If its `id` is set, a repository with another ID is refused. */
	const struct repository *repository;
	enum restic_op op;

	const char *id; /* of a snapshot or a key */
	struct strs ids;
	const char *with_tags; /* separated by commas */
	const char *add_tag, *remove_tag;
	struct strs paths;
	const char *file; /* a path in a snapshot, without the leading slash */
	const char *user;
	struct restic_backup backup;
	struct {
		unsigned n, t; /* the check reads the nth of t parts of the data; with 0, none */
	} subset;
	bool verify;   /* reads the restored files back */
	bool no_cache; /* reads nothing that an earlier run has cached */

	struct bytes password; /* if not empty, it replaces the repository's */
	struct bytes new_password;
	/*
	 * A command that only reads takes no lock, so it neither waits for one nor needs free
	 * space, and it is repeated if a prune disturbs it. With `lock`, no prune can run.
	 */
	bool lock;
	bool background;       /* low CPU and I/O priority */
	uint64_t timeout_ms;   /* for everything, or 0. A run that stalls always fails */
	uint64_t lock_wait_ms; /* if not 0, it replaces LIMIT_RESTIC_LOCK_S */

	struct bytes input;  /* stdin; it may be secret */
	const int *input_fd; /* replaces `input`; a file, which each attempt reads from its start */
	size_t output_max;   /* bytes of stdout for `done`; with 0, the command's own limit */
	const int *output_fd; /* receives stdout instead */
	/*
	 * Optional. Permits repeating a command that has begun to write to `output_fd`. It is
	 * called between the two processes, and the second one writes its output from the start.
	 */
	void (*restarts)(void *arg);
	/* Receives each line of stdout instead. It may call engine_restic_cancel(). */
	void (*line)(void *arg, const char *line);

	/* For agent/mover: a directory to back up or, if it is writable, to restore into. */
	const char *dir, *dir_target;
	bool dir_writable;
	uint64_t dir_inode; /* as in struct tool_mount */
	/* As in struct tool_config. These are not copied, and must stay valid until `done`. */
	const struct tool_mount *covers;
	size_t n_covers;
	/* Optional. Receives each line of stderr, which may have credentials. It may cancel too. */
	void (*error_line)(void *arg, const char *line);
	/* Optional. Receives the first digits of a snapshot's ID whenever restic retries its file.
	 */
	void (*retries)(void *arg, const char *snapshot);
	/* Optional. Reports that the command waits for a lock. */
	void (*waiting)(void *arg, const struct err *why);

	/*
	 * Is called once, never synchronously, and the run is freed afterwards. It may take over
	 * `output`. `e` has no credentials. The status is 0, or:
	 *
	 *   -ENOENT        there is no repository at the location
	 *   -EEXIST        `init` has found one
	 *   -EKEYREJECTED  the password is wrong
	 *   -ESTALE        the repository has another ID
	 *   -EBUSY         it has stayed locked
	 *   -ENODATA       a backup has saved an incomplete snapshot (restic's status 3)
	 *   -EROFS         the swarm is a rehearsal, and the command would take a lock
	 *   -EUCLEAN       restic has done only a part: `snapshots`, `stats`, `forget` or `prune`
	 *                  could not list or read a snapshot, or remove a file. `e` names a
	 *                  snapshot, possibly of any stack. `output` is what it has read, or empty
	 *   -EINVAL        see engine_restic_check()
	 *   -ETIMEDOUT, -ECANCELED, -EMSGSIZE (of the output), -ENOPKG, or -EIO for the rest
	 */
	void (*done)(void *arg, int status, struct buf *output, const struct err *e);
	void *arg;
};

/* Checks the kind of the URL, the environment, and that SFTP has its key and known hosts. */
int engine_restic_check(const struct repository *r, struct err *e);
/* Returns the date of a moment that has just passed, which is given by this host's clock. */
struct restic_date engine_restic_date(int64_t wall_ns);
/*
 * Starts the command, and holds the engine until `done`. Cancel it before closing the engine. The
 * removal of its lock may then hold the engine for a few seconds more.
 */
struct restic *engine_restic_run(struct engine *engine, const struct restic_command *c);
/* Ends the run early. `done` is still called, with 0 if the command has succeeded anyway. */
void engine_restic_cancel(struct restic *r);
