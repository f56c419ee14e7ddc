/*
 * The steps that change files without running a process: COPY, ADD and WORKDIR.
 *
 * Paths are resolved inside the source's and the destination's root, through descriptors.
 */
#pragma once

#include "builder/common/job.h"
#include "builder/plan/plan.h"

/*
 * Computes a digest of the files that one item of a copy selects from `tree`: their names, types,
 * modes, owners, extended attributes and content, but not their times. Returns -ENOENT, with a
 * message for the user, if the path does not exist.
 */
int files_digest_item(const struct build_job *job, const struct plan_copy *copy,
		      const struct plan_copy_item *item, const struct build_tree *tree,
		      char ret[DIGEST_TEXT_LEN + 1], struct err *e);
/* Like files_digest_item(), for the file or directory of a bind mount. */
int files_digest_path(const struct build_job *job, const char *path, const struct build_tree *tree,
		      char ret[DIGEST_TEXT_LEN + 1], struct err *e);

/*
 * Runs a COPY or ADD on top of `parent`. `trees` has the input of each item, or NULL for a
 * here-document. With `copy->link`, which files_can_link() must allow, the result is a single layer
 * on top of the empty state.
 */
int files_copy(const struct build_job *job, const struct plan_copy *copy,
	       const struct build_tree *const *trees, const struct build_state *parent,
	       struct build_state *ret, struct err *e);
/*
 * Returns 1 if the copy has --link and stacking its `layer` on `parent` gives the same files as an
 * ordinary copy, 0 if not, or -errno. With a NULL `layer`, it checks only what is known beforehand.
 */
int files_can_link(const struct build_job *job, const struct plan_copy *copy,
		   const struct build_state *parent, const struct build_state *layer,
		   struct err *e);
int files_mkdir(const struct build_job *job, const struct plan_mkdir *mkdir,
		const struct build_state *parent, struct build_state *ret, struct err *e);

/* Copies the content of the directory `path` of `tree` into `dir`, with all its metadata. */
int files_copy_dir(const struct build_tree *tree, const char *path, int dir, struct cancel *cancel,
		   struct err *e);
