/*
 * The RUN step: it prepares the mounts, has the host run the process, and commits the changes.
 */
#pragma once

#include "builder/common/job.h"
#include "builder/plan/plan.h"

struct run_step {
	const struct plan_run *run;
	const char *platform;
	const struct build_state *parent;
	const struct build_tree *const *trees; /* the input of each mount, or NULL */
	struct build_vertex *vertex;           /* receives the output */
	bool no_cache;                         /* its cache mounts start empty */
};

/* Runs the step. If the process fails, it returns -ECHILD and sets `*ret_exit`. */
int run_execute(const struct build_job *job, const struct run_step *step, struct build_state *ret,
		int *ret_exit, struct err *e);

/* Appends the platforms whose programs this host can run, natively or through binfmt_misc. */
void run_platforms(struct strs *ret);
