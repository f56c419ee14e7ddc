/*
 * Replacements for what the worker and the mover get from their host: timers, the clock and a
 * database.
 *
 * The linker prefers these definitions to those of libuv and agent/worker/worker_store.c. The
 * database loses nothing; tests/sim/daemon simulates one that does.
 */
#include <assert.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "agent/worker/worker_impl.h"
#include "sim/operator/history.h"

/* ---- System calls ---- */

int __wrap_clock_gettime(clockid_t id, struct timespec *ret);
int __wrap_clock_gettime(clockid_t id, struct timespec *ret)
{
	int64_t ns = id == CLOCK_REALTIME ? wall_ns() : (int64_t)(history.sim.now + SECOND) * 1000;

	*ret = (struct timespec){.tv_sec = ns / NS_PER_SEC, .tv_nsec = ns % NS_PER_SEC};
	return 0;
}

ssize_t __wrap_getrandom(void *p, size_t n, unsigned flags);
ssize_t __wrap_getrandom(void *p, size_t n, unsigned flags)
{
	uint8_t *bytes = p;

	for (size_t i = 0; i < n; i++)
		bytes[i] = (uint8_t)sim_random(&history.sim, 256);
	return (ssize_t)n;
}

/* ---- Timers. A handle's first reserved field is its event, and the second is set when it closes
 * ---- */

uint64_t uv_now(const uv_loop_t *loop)
{
	return (history.sim.now + SECOND) / SIM_MS;
}

int uv_timer_init(uv_loop_t *loop, uv_timer_t *t)
{
	*t = (uv_timer_t){.loop = loop, .type = UV_TIMER, .data = t->data};
	return 0;
}

int uv_is_active(const uv_handle_t *h)
{
	return h->u.reserved[0] != NULL;
}

int uv_timer_stop(uv_timer_t *t)
{
	if (t->u.reserved[0])
		sim_cancel(&history.sim, TAKE_PTR(t->u.reserved[0]));
	return 0;
}

static void timer_fire(void *arg)
{
	uv_timer_t *t = arg;

	t->u.reserved[0] = NULL;
	if (t->repeat)
		(void)uv_timer_start(t, t->timer_cb, t->repeat, t->repeat);
	t->timer_cb(t);
}

/* A zero delay still takes time. */
int uv_timer_start(uv_timer_t *t, uv_timer_cb cb, uint64_t timeout_ms, uint64_t repeat_ms)
{
	if (uv_is_closing((uv_handle_t *)t))
		return UV_EINVAL;
	(void)uv_timer_stop(t);
	t->repeat = repeat_ms;
	t->timer_cb = cb;
	t->timeout = uv_now(t->loop) + timeout_ms;
	t->u.reserved[0] = host_after(container_of(t->loop, struct host, loop),
				      timeout_ms * SIM_MS + 1, timer_fire, t);
	return 0;
}

uint64_t uv_timer_get_due_in(const uv_timer_t *t)
{
	uint64_t now = uv_now(t->loop);

	return t->timeout > now ? t->timeout - now : 0;
}

int uv_is_closing(const uv_handle_t *h)
{
	return h->u.reserved[1] != NULL;
}

static void handle_closed(void *arg)
{
	uv_handle_t *h = arg;

	if (h->close_cb)
		h->close_cb(h);
}

/* The only other handles are the pipes of rsync.c. */
void uv_close(uv_handle_t *h, uv_close_cb closed)
{
	assert(!uv_is_closing(h));
	if (h->type == UV_TIMER)
		(void)uv_timer_stop((uv_timer_t *)h);
	else
		(void)uv_read_stop((uv_stream_t *)h);
	h->close_cb = closed;
	h->u.reserved[1] =
		host_after(container_of(h->loop, struct host, loop), 1, handle_closed, h);
}

/* ---- The database ---- */

/* A killed worker is not freed, and its records are what the database has. */
struct saved_worker {
	const struct worker *worker;
};

void worker_save(struct host *h)
{
	free(h->saved);
	h->saved = xmemdup(&(struct saved_worker){h->worker}, sizeof *h->saved);
}

int worker_store_open(struct worker *w, struct err *e)
{
	const struct host *h = container_of(w->config.loop, struct host, loop);

	if (!h->saved)
		return 0;
	table_copy(&assign_position_table, &w->seen, &h->saved->worker->seen);
	for (const struct work *old = h->saved->worker->works; old; old = old->hh.next) {
		struct work *work = work_add(w, old->id);

		table_copy(&work_record_table, &work->record, &old->record);
		work_index(work);
	}
	return 0;
}

void worker_store_write(struct worker *w)
{
}

void work_forget(struct work *work)
{
}
