/*
 * A small engine in place of the agent's: it takes whatever the managers assign and says that it
 * runs. The session through which it hears of it is the real one.
 */
#include <string.h>
#include <uthash.h>

#include "agent/engine/engine_lease.h"
#include "agent/engine/engine_encryption.h"
#include "agent/engine/engine_share.h"
#include "agent/engine/engine_trace.h"
#include "agent/session/data_exec.h"
#include "agent/session/data_logs.h"
#include "agent/session/measure.h"
#include "agent/worker/runner_engine.h"
#include "agent/worker/worker.h"
#include "base/mem.h"
#include "sim/daemon/host.h"

#define STOP_MS 200 /* until all tasks of a node that leaves are gone */

/* Overlays: nothing is kept of them. */

const struct engine_network **engine_networks(struct engine *e, size_t *ret_n)
{
	*ret_n = 0;
	return NULL;
}

void engine_encryption_attach(struct engine *e, void (*changed)(void *arg), void *arg)
{
}

void engine_encryption_detach(struct engine *e)
{
}

const struct tunnel_end *engine_encryption_end(struct engine *e)
{
	return NULL;
}

void engine_encryption_keys(struct engine *e, const struct session_keys *keys)
{
}

void engine_overlay_node(struct engine *e, const char *data_addr, uint16_t data_port)
{
}

void engine_overlay_self(struct engine *e, const char *node)
{
}

void engine_overlay_set(struct engine *e, const struct network *n)
{
}

void engine_overlay_gone(struct engine *e, const char *id)
{
}

void engine_leases_attach(struct engine *e, engine_leases_ask *ask, void *arg)
{
}

void engine_leases_session(struct engine *e, enum lease_session state)
{
}

void engine_leases_told(struct engine *e, const struct lease_list *list)
{
}

void engine_leases_end(struct engine *e)
{
}

int engine_overlay_peers(struct engine *e, const struct session_peers *p)
{
	return 0;
}

uint64_t engine_overlay_version(struct engine *e, const char *id)
{
	return 0;
}

void engine_overlay_watch(struct engine *e, void (*applied)(void *arg, const char *id), void *arg)
{
}

void engine_trace_attach(struct engine *e, engine_trace_send send, void *arg)
{
}

void engine_trace_noted(struct engine *e, const struct trace_note *n)
{
}

/* Images: every node has all. */

void engine_share_attach(struct engine *e, const struct engine_share_link *link)
{
}

void engine_share_detach(struct engine *e)
{
}

void engine_share_order(struct engine *e, const struct share_order *o)
{
}

int engine_share_accept(struct engine *e, struct stream *stream, struct err *err)
{
	return err_set(err, -EACCES, "nobody takes an image here");
}

/* What needs containers to be of use */

struct runner_engine *runner_engine_new(struct engine *e, const struct task_node *node)
{
	return xcalloc(1, 1);
}

void runner_engine_free(struct runner_engine *r)
{
	free(r);
}

struct runner runner_engine_runner(struct runner_engine *r)
{
	return (struct runner){0};
}

struct measurer *measurer_new(struct engine *e, measured_fn report, void *arg)
{
	return xcalloc(1, 1);
}

void measurer_set(struct measurer *m, const struct session_measure *what)
{
}

void measurer_free(struct measurer *m)
{
	free(m);
}

struct data_logs *data_logs_new(struct engine *e, struct stream_hub *hub)
{
	return xcalloc(1, 1);
}

void data_logs_ask(struct data_logs *d, const struct data_request *r)
{
}

void data_logs_free(struct data_logs *d)
{
	free(d);
}

struct data_execs *data_execs_new(struct engine *e, struct stream_hub *hub)
{
	return xcalloc(1, 1);
}

void data_execs_ask(struct data_execs *d, const struct data_request *r)
{
}

void data_execs_free(struct data_execs *d)
{
	free(d);
}

/* The worker */

struct job {
	char id[ID_CLUSTER_LEN + 1];
	struct task_status status;
	UT_hash_handle hh;
};

struct worker {
	struct worker_config config;
	struct job *jobs;
	uv_timer_t stop;
	void (*left)(void *arg);
	void *left_arg;
};

int worker_open(struct worker **ret, const struct worker_config *config, struct err *e)
{
	struct worker *w = xcalloc(1, sizeof *w);

	w->config = *config;
	(void)uv_timer_init(config->loop, &w->stop);
	w->stop.data = w;
	*ret = w;
	return 0;
}

static void job_free(struct worker *w, struct job *j)
{
	HASH_DEL(w->jobs, j);
	table_done(&task_status_table, &j->status);
	free(j);
}

static void worker_closed(uv_handle_t *h)
{
	free(h->data);
}

void worker_close(struct worker *w)
{
	struct job *j, *next;

	HASH_ITER (hh, w->jobs, j, next)
		job_free(w, j);
	uv_close((uv_handle_t *)&w->stop, worker_closed);
}

static void task_take(struct worker *w, const struct task *t)
{
	enum task_state to = t->desired > TASK_RUNNING ? TASK_SHUTDOWN : TASK_RUNNING;
	struct job *j;

	HASH_FIND_STR(w->jobs, t->o.id, j);
	if (!j) {
		j = xcalloc(1, sizeof *j);
		memcpy(j->id, t->o.id, strlen(t->o.id) + 1);
		HASH_ADD_STR(w->jobs, id, j);
	}
	if (j->status.state == to)
		return;
	j->status.state = to;
	w->config.report(w->config.arg, j->id, &j->status);
}

void worker_assign(struct worker *w, const struct session_assign *a)
{
	struct job *j;

	LIST_EACH (t, &a->tasks)
		task_take(w, t);
	STRS_EACH (id, &a->gone_tasks) {
		HASH_FIND_STR(w->jobs, id, j);
		if (j)
			job_free(w, j);
	}
}

void worker_secret(struct worker *w, const struct session_secret *s)
{
}

void worker_connected(struct worker *w, bool connected)
{
}

size_t worker_task_count(const struct worker *w)
{
	return HASH_COUNT(w->jobs);
}

void worker_report_all(struct worker *w)
{
	struct job *j, *next;

	HASH_ITER (hh, w->jobs, j, next)
		w->config.report(w->config.arg, j->id, &j->status);
}

static void worker_stopped(uv_timer_t *t)
{
	struct worker *w = t->data;

	w->left(w->left_arg);
}

void worker_leave(struct worker *w, void (*done)(void *arg), void *arg)
{
	w->left = done;
	w->left_arg = arg;
	(void)uv_timer_start(&w->stop, worker_stopped, STOP_MS, 0);
}
