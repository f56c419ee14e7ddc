/*
 * The threads of a daemon's jobs and the processes of its tools, as coroutines.
 *
 * A thread runs without interruption until it sleeps. If the daemon dies meanwhile, the thread is
 * never resumed, and its work stays half done.
 */
#include <sys/mman.h>
#include <ucontext.h>
#include <utlist.h>

#include "agent/engine/engine_impl.h"
#include "base/cancel.h"
#include "sim/operator/daemon.h"

#define STACK_BYTES (1u << 20)
#define LATENCY_US (2 * SIM_MS)

struct thread {
	ucontext_t context, caller;
	void *stack;
	struct host *host;
	bool returned;
	void (*run)(void *arg);
	void (*done)(void *arg);
	void *arg;
	struct sim_event *alarm; /* ends its sleep */
	struct thread *next;     /* in `unused` */
};

static struct thread *current, *unused;

static void thread_main(void)
{
	for (;;) {
		current->run(current->arg);
		current->returned = true;
		(void)swapcontext(&current->context, &current->caller);
	}
}

static void thread_end(void *arg)
{
	struct thread *t = arg;

	t->done(t->arg);
	LL_PREPEND(unused, t);
}

static void thread_resume(void *arg)
{
	struct thread *t = current = arg;

	t->alarm = NULL;
	(void)swapcontext(&t->caller, &t->context);
	current = NULL;
	if (t->returned)
		(void)host_after(t->host, random_in(1, LATENCY_US), thread_end, t);
}

static void context_init(struct thread *t)
{
	(void)getcontext(&t->context);
	t->context.uc_stack = (stack_t){.ss_sp = t->stack, .ss_size = STACK_BYTES};
	makecontext(&t->context, thread_main, 0);
}

struct thread *thread_start(struct host *h, void (*run)(void *arg), void (*done)(void *arg),
			    void *arg)
{
	struct thread *t = unused;

	if (t) {
		unused = t->next;
	} else {
		t = xcalloc(1, sizeof *t);
		t->stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
				MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
		if (t->stack == MAP_FAILED)
			abort();
		context_init(t);
	}
	t->host = h;
	t->returned = false;
	t->run = run;
	t->done = done;
	t->arg = arg;
	t->alarm =
		host_after(h, random_in(1, chance(3) ? SECOND / 2 : LATENCY_US), thread_resume, t);
	return t;
}

void thread_sleep(uint64_t us)
{
	struct thread *t = current;

	if (!t)
		return;
	t->alarm = host_after(t->host, us, thread_resume, t);
	(void)swapcontext(&t->context, &t->caller);
}

void thread_wake(struct thread *t)
{
	if (!t->alarm)
		return;
	sim_cancel(&history.sim, t->alarm);
	t->alarm = host_after(t->host, 1, thread_resume, t);
}

/* ---- Jobs ---- */

static void job_on_run(void *arg)
{
	struct job *j = arg;

	if (j->run)
		j->run(j);
}

static void job_on_done(void *arg)
{
	struct job *j = arg;

	j->done(j);
}

WRAP(engine_job_start);
void wrap_engine_job_start(struct engine *engine, struct job *j, enum job_run_mode mode)
{
	(void)thread_start(engine_host(engine), job_on_run, job_on_done, j);
}

WRAP(cancel_wait);
int wrap_cancel_wait(struct cancel *c, uint64_t ms, struct err *e)
{
	if (!cancel_is_signaled(c))
		thread_sleep(ms * SIM_MS);
	return cancel_check(c, e);
}
