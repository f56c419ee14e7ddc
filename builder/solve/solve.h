/*
 * Running a Dockerfile: from a request to the resulting images. README.md explains the design.
 */
#pragma once

#include "builder/common/job.h"
#include "builder/solve/shared.h"

/* What is known about a failure besides its message. */
struct solve_failure {
	char *filename, *text; /* of the Dockerfile */
	struct build_lines lines;
	int exit_code;
};
void solve_failure_done(struct solve_failure *f);

/*
 * Fills in the zeroed `ret`, or `ret_failure`. Sets `job->cancel` if a step fails. `epoch_s` is
 * that member of `job->request`, and is set before any stage starts.
 */
int solve(const struct build_job *job, int64_t **epoch_s, struct solve_shared *shared,
	  struct build_result *ret, struct solve_failure *ret_failure, struct err *e);
void build_result_done(struct build_result *result);
