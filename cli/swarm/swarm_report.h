/*
 * Report sections shared by `swarm recover`, `swarm restore` and `backup rebuild`.
 */
#pragma once

#include "cli/cli.h"
#include "model/wire/recovery.h"

/* Prints the object counts of the recovered state and the time of its last change. */
void report_kept(struct cli *c, const struct recovery_report *r);
/* Prints the changes that a take-over would lose or, if `done` is set, has lost. */
void report_lost(struct cli *c, const struct recovery_report *r, bool done);
/* Prints a line of `label` and the names, unless there are none. */
void report_names(struct cli *c, const char *label, const struct strs *names);
/* Prints the unlock key of a swarm that has one. After a restore, it is the key of the backup. */
int report_unlock_key(struct cli *c, const struct flags *f, const struct recovery_report *r,
		      struct err *e);

/* From swarm_backup.c. Appends the route with the query parameters for the flags of a restore. */
void restore_path(const char *route, const struct flags *f, struct buf *path);
/*
 * From swarm_backup.c. Prints the whole report of a restore, except for the unlock key. `subject`
 * is what a dry run has read, such as "The backup".
 */
void report_restore(struct cli *c, const struct flags *f, const struct recovery_report *r,
		    const char *subject);
