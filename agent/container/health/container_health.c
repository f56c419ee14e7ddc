/*
 * Container health checks.
 *
 * The monitor runs one probe at a time (probe.h), and enforces its timeout. model/host/health.c
 * interprets the results.
 */
#include "agent/container/health/container_health.h"

#include "agent/container/health/probe.h"
#include "base/clock.h"
#include "base/limits/engine.h"
#include "model/host/health.h"

struct monitor {
	struct container_live *live; /* NULL once stopped, while the timer closes */
	struct engine *engine;
	/* The interval until the next probe, or the timeout of the current one. */
	uv_timer_t timer;
	const struct probe_ops *running; /* the kind of the current probe, or NULL */
	struct probe probe;
	bool timed_out;
	int64_t start_ns;
};

static const struct healthcheck *check_of(const struct monitor *m)
{
	return m->live->c->config.healthcheck;
}

static void timer_start(struct monitor *m, uv_timer_cb cb, int64_t ns)
{
	uv_update_time(m->engine->config.loop);
	(void)uv_timer_start(&m->timer, cb, (uint64_t)((ns + NS_PER_MS - 1) / NS_PER_MS), 0);
}

static void probe_begin(uv_timer_t *t);

static void wait_next(struct monitor *m)
{
	const struct container *c = m->live->c;

	timer_start(
		m, probe_begin,
		healthcheck_wait(check_of(m), c->health->status, clock_wall_ns() - c->started_ns));
}

/* ---- Results ---- */

static char *result_text(struct monitor *m)
{
	const char *output = buf_text(&m->probe.output), *more = m->probe.truncated ? "..." : "";
	char limit[DURATION_TEXT_MAX];

	if (m->probe.failed.code)
		return xstrdup(err_text(&m->probe.failed));
	if (!m->timed_out)
		return xasprintf("%s%s", output, more);
	duration_format(healthcheck_timeout(check_of(m)), limit);
	return xasprintf("Health check exceeded timeout (%s)%s%s%s", limit, *output ? ": " : "",
			 output, more);
}

static void result_record(struct monitor *m, int exit_code)
{
	struct container_live *l = m->live;
	struct health *h = l->c->health;
	int64_t streak = h->streak;
	bool lost = m->probe.failed.code || m->timed_out;
	struct health_result result = {.start_ns = m->start_ns,
				       .end_ns = clock_wall_ns(),
				       .exit_code = lost ? -1 : exit_code,
				       .output = result_text(m)};
	bool changed = health_add(h, check_of(m), l->c->started_ns, &result);
	auto_free char *action = NULL;

	l->engine->counters.health_checks++;
	l->engine->counters.health_checks_failed += lost || exit_code != 0;
	/* A new log entry alone is not worth a database write. */
	if (changed || h->streak != streak)
		container_save(l);
	if (!changed)
		return;
	action = xasprintf("health_status: %s", container_health_name(l->c));
	container_event(l, action, NULL, NULL);
}

/* ---- Probes ---- */

static void probe_on_done(struct probe *p, int exit_code)
{
	struct monitor *m = container_of(p, struct monitor, probe);

	m->running = NULL;
	result_record(m, exit_code);
	/* An event watcher may have stopped the container. */
	if (m->live)
		wait_next(m);
}

static void probe_on_timeout(uv_timer_t *t)
{
	struct monitor *m = t->data;

	m->timed_out = true;
	m->running->abort(&m->probe);
}

static void probe_begin(uv_timer_t *t)
{
	struct monitor *m = t->data;

	buf_done(&m->probe.output);
	m->probe = (struct probe){
		.live = m->live, .done = probe_on_done, .output = BUF_INIT(LIMIT_HEALTH_OUTPUT)};
	m->timed_out = false;
	m->start_ns = clock_wall_ns();
	m->running = &probe_exec_ops;
	timer_start(m, probe_on_timeout, healthcheck_timeout(check_of(m)));
	m->running->start(&m->probe);
}

/* ---- The monitor ---- */

void health_start(struct container_live *l, bool new_run)
{
	struct container *c = l->c;
	struct monitor *m;

	if (l->monitor || c->paused || c->releasing || c->status != CONTAINER_RUNNING ||
	    !healthcheck_is_on(c->config.healthcheck))
		return;
	if (!c->health)
		c->health = xcalloc(1, sizeof *c->health);
	if (new_run) {
		c->health->status = HEALTH_STARTING;
		c->health->streak = 0;
	}
	m = xcalloc(1, sizeof *m);
	m->live = l;
	m->engine = l->engine;
	(void)uv_timer_init(l->engine->config.loop, &m->timer);
	m->timer.data = m;
	l->monitor = m;
	wait_next(m);
}

static void health_on_closed(uv_handle_t *h)
{
	struct monitor *m = h->data;
	struct engine *engine = m->engine;

	buf_done(&m->probe.output);
	free(m);
	engine_release(engine);
}

void health_stop(struct container_live *l)
{
	struct monitor *m = TAKE_PTR(l->monitor);

	if (!m)
		return;
	m->live = NULL;
	if (m->running)
		m->running->cancel(&m->probe);
	engine_hold(m->engine);
	uv_close((uv_handle_t *)&m->timer, health_on_closed);
}
