/*
 * The user who started this program through sudo.
 *
 * ssh finds its keys and configuration by its user ID, and its agent through a variable that sudo
 * removes. So ssh runs as that user, with the environment that sudo was given. It thereby gets no
 * rights that the user lacks.
 */
#pragma once

#include "base/spawn.h"
#include "base/table/table.h"

struct sudo_caller {
	const char *name;
	struct spawn_user user;
	LIST_OF(gid_t) groups;
	struct buf environment;
	LIST_OF(const char *) envp; /* points into `environment`; empty if that is unknown */
};

/* Fills in the zeroed `ret`. Returns false unless this is root, through another user's sudo. */
bool sudo_caller_find(struct sudo_caller *ret);
void sudo_caller_done(struct sudo_caller *c);
