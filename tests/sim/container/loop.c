/*
 * Replacements for libuv's handles, its thread pool and the threads of jobs.
 *
 * The linker prefers these definitions to libuv's. Each callback is an event of the simulation.
 * A job is a coroutine, so it can block in virtual time while the event loop and other jobs run.
 */
#include <assert.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "base/mem.h"
#include "sim/container/rig.h"
#include "unit/wrap.h"

#define STACK_BYTES (512u << 10)
#define TURN_US 40 /* the longest iteration of the event loop */

/* Indexes into a handle's reserved fields. */
enum { SLOT_EVENT, SLOT_CLOSING };

static uv_poll_t *polls[FDS_MAX]; /* the active ones, by descriptor */

static int handle_init(uv_loop_t *loop, void *handle, uv_handle_type type)
{
	uv_handle_t *h = handle;

	h->loop = loop;
	h->type = type;
	h->u.reserved[SLOT_EVENT] = h->u.reserved[SLOT_CLOSING] = NULL;
	rig.handles++;
	return 0;
}

static int handle_stop(void *handle)
{
	uv_handle_t *h = handle;

	if (h->u.reserved[SLOT_EVENT])
		sim_cancel(&rig.sim, TAKE_PTR(h->u.reserved[SLOT_EVENT]));
	return 0;
}

/* Schedules the handle's callback, unless it is scheduled already. */
static int handle_schedule(void *handle, uint64_t us, void (*fire)(void *arg))
{
	uv_handle_t *h = handle;

	if (uv_is_closing(h))
		return UV_EINVAL;
	if (!h->u.reserved[SLOT_EVENT])
		h->u.reserved[SLOT_EVENT] = daemon_after(us, fire, h);
	return 0;
}

static void closed_fire(void *arg)
{
	uv_handle_t *h = arg;

	rig.handles--;
	if (h->close_cb)
		h->close_cb(h);
}

void uv_close(uv_handle_t *h, uv_close_cb cb)
{
	assert(!uv_is_closing(h)); /* libuv asserts this too */
	if (h->type == UV_POLL)
		(void)uv_poll_stop((uv_poll_t *)h);
	(void)handle_stop(h);
	h->close_cb = cb;
	h->u.reserved[SLOT_CLOSING] = h;
	(void)daemon_after(1, closed_fire, h);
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
	return rig.sim.now / SIM_MS;
}

void uv_update_time(uv_loop_t *loop)
{
}

/* ---- Timers ---- */

int uv_timer_init(uv_loop_t *loop, uv_timer_t *t)
{
	return handle_init(loop, t, UV_TIMER);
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
	(void)handle_stop(t);
	t->timer_cb = cb;
	t->repeat = repeat_ms;
	t->timeout = uv_now(t->loop) + timeout_ms;
	return handle_schedule(t, timeout_ms * SIM_MS + 1, timer_fire);
}

int uv_timer_stop(uv_timer_t *t)
{
	return handle_stop(t);
}

uint64_t uv_timer_get_due_in(const uv_timer_t *t)
{
	return t->timeout - MIN_OF(t->timeout, uv_now(t->loop));
}

/* ---- Idle and async handles ---- */

int uv_idle_init(uv_loop_t *loop, uv_idle_t *i)
{
	return handle_init(loop, i, UV_IDLE);
}

static void idle_fire(void *arg)
{
	uv_idle_t *i = arg;

	i->u.reserved[SLOT_EVENT] = daemon_after(TURN_US, idle_fire, i);
	i->idle_cb(i);
}

int uv_idle_start(uv_idle_t *i, uv_idle_cb cb)
{
	i->idle_cb = cb;
	return handle_schedule(i, 2, idle_fire);
}

int uv_idle_stop(uv_idle_t *i)
{
	return handle_stop(i);
}

int uv_async_init(uv_loop_t *loop, uv_async_t *a, uv_async_cb cb)
{
	a->async_cb = cb;
	return handle_init(loop, a, UV_ASYNC);
}

static void async_fire(void *arg)
{
	uv_async_t *a = arg;

	a->u.reserved[SLOT_EVENT] = NULL;
	a->async_cb(a);
}

int uv_async_send(uv_async_t *a)
{
	return handle_schedule(a, 2 + below(TURN_US), async_fire);
}

/* ---- Polling the connections to shims, which are always writable ---- */

int uv_poll_init(uv_loop_t *loop, uv_poll_t *p, int fd)
{
	p->io_watcher.fd = fd;
	return handle_init(loop, p, UV_POLL);
}

static int poll_events(const uv_poll_t *p)
{
	int ready = UV_WRITABLE | (peer_is_readable(peer_of(p->io_watcher.fd)) ? UV_READABLE : 0);

	return (int)p->io_watcher.events & ready;
}

static void poll_fire(void *arg)
{
	uv_poll_t *p = arg;
	int fd = p->io_watcher.fd;

	p->u.reserved[SLOT_EVENT] = NULL;
	if (poll_events(p))
		p->poll_cb(p, 0, poll_events(p));
	loop_poll_wake(fd);
}

void loop_poll_wake(int fd)
{
	uv_poll_t *p = polls[fd];

	if (p && poll_events(p))
		(void)handle_schedule(p, 2 + (percent(80) ? below(TURN_US) : below(2000)),
				      poll_fire);
}

int uv_poll_start(uv_poll_t *p, int events, uv_poll_cb cb)
{
	p->poll_cb = cb;
	p->io_watcher.events = (unsigned)events;
	polls[p->io_watcher.fd] = p;
	loop_poll_wake(p->io_watcher.fd);
	return 0;
}

int uv_poll_stop(uv_poll_t *p)
{
	polls[p->io_watcher.fd] = NULL;
	return handle_stop(p);
}

/* ---- Jobs ---- */

struct coroutine {
	ucontext_t context, caller;
	void *stack;
	void *(*run)(void *arg); /* NULL once it has returned */
	void *arg;
	unsigned life;          /* the daemon's */
	struct coroutine *next; /* in `unused` */
};

static struct coroutine *current, *unused;

static void coroutine_main(void)
{
	(void)current->run(current->arg);
	current->run = NULL;
}

static void coroutine_resume(void *arg)
{
	struct coroutine *c = arg;

	if (c->life != rig.daemon.life)
		return;
	current = c;
	(void)swapcontext(&c->caller, &c->context);
	current = NULL;
	if (c->run)
		return;
	rig.work--;
	c->next = unused;
	unused = c;
}

static void context_init(struct coroutine *c)
{
	(void)getcontext(&c->context);
	c->context.uc_stack = (stack_t){.ss_sp = c->stack, .ss_size = STACK_BYTES};
	c->context.uc_link = &c->caller;
	makecontext(&c->context, coroutine_main, 0);
}

static void coroutine_start(void *(*run)(void *arg), void *arg)
{
	struct coroutine *c = unused;

	if (c) {
		unused = c->next;
	} else {
		c = xcalloc(1, sizeof *c);
		c->stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
				MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
		assert(c->stack != MAP_FAILED);
	}
	c->run = run;
	c->arg = arg;
	c->life = rig.daemon.life;
	context_init(c);
	rig.work++;
	host_after(some_time(), coroutine_resume, c);
}

void job_sleep(uint64_t us)
{
	if (current) {
		host_after(us, coroutine_resume, current);
		(void)swapcontext(&current->context, &current->caller);
		return;
	}
	if (!rig.opening)
		FAIL("a blocking call was made on the event loop");
	rig.daemon.stalled_until = rig.sim.now + us + 1;
	sim_run(&rig.sim, rig.sim.now + us);
	rig.sim.now = rig.daemon.stalled_until - 1; /* timeouts must expire even after a failure */
}

static void work_done(void *arg)
{
	uv_work_t *w = arg;

	rig.work--;
	w->after_work_cb(w, 0);
}

static void *work_run(void *arg)
{
	uv_work_t *w = arg;

	w->work_cb(w);
	rig.work++;
	(void)daemon_after(2 + (percent(80) ? below(TURN_US) : some_time()), work_done, w);
	return NULL;
}

int uv_queue_work(uv_loop_t *loop, uv_work_t *w, uv_work_cb run, uv_after_work_cb done)
{
	w->loop = loop;
	w->work_cb = run;
	w->after_work_cb = done;
	coroutine_start(work_run, w);
	return 0;
}

WRAP(pthread_create);
int wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attributes,
			void *(*run)(void *arg), void *arg)
{
	coroutine_start(run, arg);
	return 0;
}

STUB(pthread_join, int, (pthread_t thread, void **ret), 0);

void loop_reset(void)
{
	memset(polls, 0, sizeof polls);
	rig.daemon.life++;
	rig.handles = rig.work = 0;
}
