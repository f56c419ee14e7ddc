/*
 * An alias for jobs in JOB_THREAD mode, used only by agent/network/trace. See job.h.
 */
#pragma once

#include "agent/engine/job.h"

#define thread_job job

static inline void thread_job_start(uv_loop_t *loop, struct job *j)
{
	j->mode = JOB_THREAD;
	job_start(loop, j);
}
