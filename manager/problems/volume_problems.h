/*
 * The problem of a task that uses another copy of a volume than the slot that writes to it.
 */
#pragma once

#include "manager/problems/report.h"

/* Reports the service's problem, if it has one, and adds the tasks that it examines to `*visits`.
 */
void volume_problems(const struct store *s, const struct service *svc, unsigned *visits,
		     const struct problem_sink *sink);
