/*
 * The command that runs in a slot's task before its backup.
 */
#pragma once

#include "agent/mover/activity.h"

struct backup_command;

/* Runs the order's command, for at most LIMIT_BACKUP_COMMAND_S. `done` follows only a result of 0.
 */
int backup_command_start(struct activity *x, engine_done done, void *arg,
			 struct backup_command **ret, struct err *e);
/* Likewise in the given container. Errors name the command by `label`, which it borrows. */
int backup_command_start_in(struct activity *x, struct container *container, const char *label,
			    engine_done done, void *arg, struct backup_command **ret,
			    struct err *e);
/* Kills the command. `done` is still called. */
void backup_command_cancel(struct backup_command *c);
