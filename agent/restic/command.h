/*
 * restic's commands: their arguments, and the properties by which the runner treats them.
 */
#pragma once

#include "agent/engine/backup/engine_restic.h"

/* The file in the jail that has `new_password`. */
#define RESTIC_NEW_PASSWORD_FILE "/secrets/new-password"

struct restic_op_info {
	const char *name, *subcommand; /* the latter may be NULL */
	size_t output_max;             /* with 0, stdout is dropped */
	bool json;
	bool locks;      /* it always takes a lock, or writes to the repository */
	bool unlocks;    /* if it stalls, its lock is removed, because that may block all backups */
	bool identifies; /* the repository's ID is checked first; the cache would be too late */
	bool uncached;   /* it always runs as with `no_cache` */
	bool may_skip;   /* it can exit with 0 although it has skipped a snapshot or a file */
	bool reads_data; /* it loads the index and then packs, both of which a prune replaces */
	bool traced;     /* it must not overlook a lock, so it logs its listings of a REST server */
};
extern const struct restic_op_info restic_ops[RESTIC_OPS];

/* Adds the command's name and arguments, without the options that all commands have. */
void restic_arguments_add(const struct restic_command *c, struct strs *args);
