/*
 * Replacements for libuv's timers, idle handles and thread pool.
 *
 * The linker prefers these definitions to the library's. Each loop belongs to a host, and its
 * callbacks run as simulation events.
 */
#include <assert.h>

#include "base/mem.h"
#include "sim/daemon/host.h"
#include "sim/daemon/socket.h"

/* Indexes into a handle's reserved fields. */
enum { SLOT_EVENT, SLOT_SOCKET, SLOT_CLOSING };

static struct host *host_of(const uv_loop_t *loop)
{
	return container_of(loop, struct host, loop);
}

/* Schedules an event in the host's current life. */
static struct sim_event *loop_after(uv_loop_t *loop, uint64_t delay_us, void (*fire)(void *arg),
				    void *arg)
{
	struct host *h = host_of(loop);

	return sim_after(&h->rig->sim, delay_us, &h->node, fire, NULL, arg);
}

static void handle_init(uv_loop_t *loop, uv_handle_t *h, uv_handle_type type)
{
	h->loop = loop;
	h->type = type;
	for (unsigned i = 0; i < ARRAY_LEN(h->u.reserved); i++)
		h->u.reserved[i] = NULL;
}

static void handle_stop(uv_handle_t *h)
{
	if (h->u.reserved[SLOT_EVENT])
		sim_cancel(&host_of(h->loop)->rig->sim, h->u.reserved[SLOT_EVENT]);
	h->u.reserved[SLOT_EVENT] = NULL;
}

static void closed_fire(void *arg)
{
	uv_handle_t *h = arg;

	if (h->close_cb)
		h->close_cb(h);
}

void uv_close(uv_handle_t *h, uv_close_cb cb)
{
	assert(!uv_is_closing(h)); /* libuv asserts this too */
	h->close_cb = cb;
	h->u.reserved[SLOT_CLOSING] = h;
	if (h->type == UV_TCP)
		socket_close((uv_tcp_t *)h, false);
	else
		handle_stop(h);
	(void)loop_after(h->loop, 0, closed_fire, h);
}

int uv_tcp_close_reset(uv_tcp_t *t, uv_close_cb cb)
{
	t->close_cb = cb;
	t->u.reserved[SLOT_CLOSING] = t;
	socket_close(t, true);
	(void)loop_after(t->loop, 0, closed_fire, t);
	return 0;
}

int uv_is_closing(const uv_handle_t *h)
{
	return h->u.reserved[SLOT_CLOSING] != NULL;
}

int uv_is_active(const uv_handle_t *h)
{
	return h->u.reserved[SLOT_EVENT] != NULL;
}

uint64_t uv_now(const uv_loop_t *loop)
{
	return world_mono_ms(&host_of(loop)->node.world.world);
}

void uv_update_time(uv_loop_t *loop)
{
	(void)loop;
}

/* ---- Timers ---- */

int uv_timer_init(uv_loop_t *loop, uv_timer_t *t)
{
	handle_init(loop, (uv_handle_t *)t, UV_TIMER);
	return 0;
}

static void timer_fire(void *arg)
{
	uv_timer_t *t = arg;

	t->u.reserved[SLOT_EVENT] = NULL;
	if (t->repeat)
		(void)uv_timer_start(t, t->timer_cb, t->repeat, t->repeat);
	t->timer_cb(t);
}

int uv_timer_start(uv_timer_t *t, uv_timer_cb cb, uint64_t timeout_ms, uint64_t repeat_ms)
{
	if (uv_is_closing((uv_handle_t *)t))
		return UV_EINVAL;
	handle_stop((uv_handle_t *)t);
	t->timer_cb = cb;
	t->repeat = repeat_ms;
	t->timeout = uv_now(t->loop) + timeout_ms;
	t->u.reserved[SLOT_EVENT] =
		loop_after(t->loop, timeout_ms ? timeout_ms * SIM_MS : HOST_TURN_US, timer_fire, t);
	return 0;
}

int uv_timer_stop(uv_timer_t *t)
{
	handle_stop((uv_handle_t *)t);
	return 0;
}

uint64_t uv_timer_get_due_in(const uv_timer_t *t)
{
	uint64_t now = uv_now(t->loop);

	return t->timeout > now ? t->timeout - now : 0;
}

/* ---- Idle handles, which fire once per event-loop iteration ---- */

int uv_idle_init(uv_loop_t *loop, uv_idle_t *i)
{
	handle_init(loop, (uv_handle_t *)i, UV_IDLE);
	return 0;
}

static void idle_fire(void *arg)
{
	uv_idle_t *i = arg;

	i->u.reserved[SLOT_EVENT] = loop_after(i->loop, 50, idle_fire, i);
	i->idle_cb(i);
}

int uv_idle_start(uv_idle_t *i, uv_idle_cb cb)
{
	if (uv_is_active((uv_handle_t *)i))
		return 0;
	i->idle_cb = cb;
	i->u.reserved[SLOT_EVENT] = loop_after(i->loop, 0, idle_fire, i);
	return 0;
}

int uv_idle_stop(uv_idle_t *i)
{
	handle_stop((uv_handle_t *)i);
	return 0;
}

/* ---- The thread pool ---- */

struct job {
	uv_work_t *work;
	uv_work_cb run;
	uv_after_work_cb done;
	bool cancelled;
};

static void job_fire(void *arg)
{
	struct job job = *(struct job *)arg;

	free(arg);
	if (!job.cancelled)
		job.run(job.work);
	job.done(job.work, job.cancelled ? UV_ECANCELED : 0);
}

int uv_queue_work(uv_loop_t *loop, uv_work_t *w, uv_work_cb run, uv_after_work_cb done)
{
	struct job *job = xcalloc(1, sizeof *job);

	*job = (struct job){.work = w, .run = run, .done = done};
	w->type = UV_WORK;
	w->reserved[0] = job;
	(void)loop_after(loop, 100 + sim_random(&host_of(loop)->rig->sim, 500), job_fire, job);
	return 0;
}

/* Supports only work requests that are still queued. */
int uv_cancel(uv_req_t *r)
{
	struct job *job = r->reserved[0];

	job->cancelled = true;
	return 0;
}
