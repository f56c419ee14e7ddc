/*
 * The life cycle of a one-off job (model/value/one_off.h), as part of the job controller.
 *
 * The job records its task in the batch that creates it, so it never gets a second one. The restart
 * supervisor ignores the task, which therefore survives a short outage of its node.
 */
#pragma once

#include "manager/controller/controller_impl.h"

/* Makes the job's next change, if one is due. Returns when to call it again (ns), or 0. */
int64_t job_one_off_step(struct controller_step *step, const struct service *svc);
/* Ends a job that has its task. `why` is NULL if the task has ended by itself. */
void job_one_off_stop(struct controller_step *step, const struct service *svc, const char *why);
