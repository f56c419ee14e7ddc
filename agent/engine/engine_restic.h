/*
 * Runs one restic command on a backup repository, in a jail. Use it on the event loop.
 *
 * Each run costs a key derivation of about half a second. If the repository is locked, stale locks
 * are removed and the command is repeated, for at most LIMIT_RESTIC_LOCK_S.
 */
#pragma once

#include "base/buf.h"
#include "model/swarm/repository.h"

/* The file with `new_password`, for `key add --new-password-file`. */
#define RESTIC_NEW_PASSWORD_FILE "/secrets/new-password"

struct engine;
struct restic;
struct tool_mount;

/* Everything is copied, including the descriptors. Only the first two and `done` are required. */
struct restic_command {
	/* If its `id` is set, a repository with another ID is refused. */
	const struct repository *repository;
	const char *const *args; /* such as {"snapshots", "--json", NULL}; nothing secret */
	struct bytes password;   /* if not empty, it replaces the repository's */
	struct bytes new_password;
	bool read_only;        /* takes no lock, so it neither waits for one nor needs free space */
	bool background;       /* low CPU and I/O priority */
	uint64_t timeout_ms;   /* for everything, or 0. A run that stalls always fails */
	uint64_t lock_wait_ms; /* if not 0, it replaces LIMIT_RESTIC_LOCK_S */

	struct bytes input;  /* stdin; it may be secret */
	const int *input_fd; /* replaces `input`; a file, which each attempt reads from its start */
	size_t output_max;   /* bytes of stdout for `done`; with 0, stdout is dropped */
	const int *output_fd; /* receives stdout instead */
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
	 *   -EROFS         the swarm is a rehearsal, and the command is not `read_only`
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
/* Adds the arguments of `backup` that record a recent time by this host's clock and uptime. */
void engine_restic_date_add(struct strs *args, int64_t taken_ns);
/*
 * Starts the command, and holds the engine until `done`. Cancel it before closing the engine. The
 * removal of its lock may then hold the engine for a few seconds more.
 */
struct restic *engine_restic_run(struct engine *engine, const struct restic_command *c);
/* Ends the run early. `done` is still called, with 0 if the command has succeeded anyway. */
void engine_restic_cancel(struct restic *r);
