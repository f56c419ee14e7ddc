/*
 * The directory of one checkout, DATA-ROOT/git/ID.
 *
 * It has the repository in `git` and the files in `tree`. git can write to both, but cannot replace
 * either.
 */
#pragma once

#include "agent/engine/engine_git.h"
#include "agent/engine/engine_impl.h"

struct checkout {
	struct git_checkout shown;
	struct engine *engine;
	char *root, *repository;
	struct job removal;
};

/* Chooses the paths, and holds the engine until engine_git_release(). */
struct checkout *checkout_new(struct engine *engine);
/* Creates the directories, and opens `shown.dir`. It blocks. */
int checkout_create(struct checkout *c, struct err *e);
/* Appends the directories that an earlier daemon has left. Call it before the first checkout. */
void checkouts_left_find(const struct engine *engine, struct strs *ret);
