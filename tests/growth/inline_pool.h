/*
 * Replaces libuv's thread pool with one that runs each job on the event loop's thread.
 *
 * With real threads, the loop spins while a worker is still inside uv_async_send(). Under Valgrind,
 * each round of that adds about 7,000 instructions and a system call, and the number of rounds
 * depends on the scheduler. Include this file in a test that counts cheap jobs.
 */
#pragma once

#include <uv.h>

#include "base/mem.h"

static void inline_pool_run(uv_handle_t *handle)
{
	uv_work_t *req = handle->data;

	free(handle);
	req->work_cb(req);
	req->after_work_cb(req, 0);
}

/* Closing a handle defers the job until the end of the loop's iteration. */
int uv_queue_work(uv_loop_t *loop, uv_work_t *req, uv_work_cb work_cb,
		  uv_after_work_cb after_work_cb)
{
	uv_idle_t *handle = xcalloc(1, sizeof *handle);

	req->loop = loop;
	req->work_cb = work_cb;
	req->after_work_cb = after_work_cb;
	(void)uv_idle_init(loop, handle);
	handle->data = req;
	uv_close((uv_handle_t *)handle, inline_pool_run);
	return 0;
}
