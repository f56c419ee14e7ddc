/*
 * Blocking work off the event loop.
 *
 * A job runs a blocking function on another thread and then calls back on the event loop. While it
 * runs, it owns its inputs and outputs and must touch nothing else. Everything in the agent that
 * may block uses a job.
 */
#pragma once

#include <pthread.h>
#include <uv.h>

#include "base/err.h"

enum job_run_mode {
	/* Short work, on the thread pool. */
	JOB_POOL,
	/*
	 * Work whose duration grows with the number of files. It waits in the job's queue, which
	 * runs at most LIMIT_LONG_JOBS at once so that short jobs still find a pool thread.
	 */
	JOB_LONG,
	/*
	 * Work that waits for a remote peer. It gets its own thread, because the pool also writes
	 * the Raft log.
	 */
	JOB_THREAD,
};

/* A FIFO queue of JOB_LONG jobs. Zero-initialize it. */
struct job_queue {
	struct job *first, *last; /* waiting */
	unsigned running;
};

struct job {
	enum job_run_mode mode;
	struct job_queue *queue;     /* required for JOB_LONG */
	void (*run)(struct job *j);  /* called off the loop; sets status and err */
	void (*done)(struct job *j); /* called on the loop; may free or restart the job */
	int status;
	struct err err;

	/* Private to job.c. */
	struct job *next;
	pthread_t thread;
	union {
		uv_work_t work;
		uv_async_t finished;
	};
};

/*
 * Starts the job in its mode. done() is always called, and never from within this call. If a thread
 * cannot be created, run() is skipped and status and err hold the reason. A job without run() uses
 * no thread. Aborts if the loop is closed.
 */
void job_start(uv_loop_t *loop, struct job *j);
