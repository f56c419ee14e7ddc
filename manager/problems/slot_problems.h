/*
 * The problems of backups, standby copies and failovers.
 */
#pragma once

#include "manager/problems/report.h"

/* Reports the problems of the service's slots, and adds the tasks that it reads to `*visits`. */
void slot_problems(const struct store *s, const struct service *svc, int64_t now_ns,
		   unsigned *visits, const struct problem_sink *sink);
/* Reports those of the repository, and of the slots of removed services. */
void repository_problems(const struct store *s, int64_t now_ns, const struct problem_sink *sink);
