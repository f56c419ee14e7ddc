/*
 * Lists a container's processes.
 *
 * The host's ps runs in a job, and its output is filtered by the PIDs in the container's cgroup.
 */
#include <string.h>

#include "agent/container/spec/container_spec.h"
#include "agent/container/state/container_live.h"
#include "agent/container/state/container_paths.h"
#include "base/limits/engine.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/process/ps.h"

#define PIDS_MAX (1u << 20)   /* bytes of PIDs */
#define PIDS_TEXT (64u << 10) /* longest -q argument; beyond it, -q is omitted */

struct top {
	struct job job;
	struct engine *engine;
	char *id;
	char *group, *args;
	struct container_top top;
	engine_top_done done;
	void *arg;
};

static void top_add_row(void *arg, const struct ps_row *r)
{
	struct top *t = arg;
	struct strs *to = t->top.titles.n ? &LIST_ADD(&t->top.rows)->cells : &t->top.titles;

	for (size_t i = 0; i < r->n; i++) {
		auto_free char *text = xstrndup(r->cells[i].p, r->cells[i].len);

		strs_add(to, text);
	}
}

/* Builds "-q1,2,3", which restricts ps to these processes whatever else is requested. */
static int pids_text(const struct buf *pids, struct buf *ret)
{
	const pid_t *v = (const pid_t *)pids->p;

	for (size_t i = 0; i < pids->len / sizeof *v; i++)
		(void)buf_addf(ret, "%s%d", i ? "," : "-q", (int)v[i]);
	return buf_status(ret);
}

static int run_ps(struct top *t, const struct buf *pids, struct buf *table, struct err *e)
{
	auto_buf only = BUF_INIT(PIDS_TEXT);
	struct strs argv = {0};
	char *save = NULL, **all;
	int rc = -EMSGSIZE;

	strs_add(&argv, "ps");
	strs_add(&argv, pids_text(pids, &only) == 0 ? buf_text(&only) : "-e");
	for (char *w = strtok_r(t->args, " ", &save); w; w = strtok_r(NULL, " ", &save))
		strs_add(&argv, w);
	all = xcalloc(argv.n + 1, sizeof *all);
	memcpy(all, argv.v, argv.n * sizeof *all);
	if (buf_status(&only) == 0)
		rc = ps_run(all, LIMIT_PS_MS, table, e);
	/* Some options conflict with -q. Then run ps without it, and rely on the filter. */
	if (rc == -EINVAL || buf_status(&only) < 0) {
		all[1] = all[0];
		buf_reset(table);
		rc = ps_run(all + 1, LIMIT_PS_MS, table, e);
	}
	free(all);
	strs_done(&argv);
	return rc;
}

static void top_run(struct job *j)
{
	struct top *t = container_of(j, struct top, job);
	auto_buf pids = BUF_INIT(PIDS_MAX), table = BUF_INIT(LIMIT_PS_OUTPUT);
	struct cgroup g;

	if (j->status == 0)
		j->status = cgroup_open(CGROUP_ROOT, t->group, &g, &j->err);
	if (j->status == -ENOENT)
		j->status = err_set(&j->err, -ESRCH, "container %s is not running", t->id);
	if (j->status < 0)
		return;
	j->status = cgroup_pids(&g, &pids);
	cgroup_done(&g);
	if (j->status < 0)
		(void)err_code(&j->err, j->status, "cannot list the container's processes");
	if (j->status == 0)
		j->status = run_ps(t, &pids, &table, &j->err);
	if (j->status == 0)
		j->status = ps_table(buf_text(&table), &pids, top_add_row, t, &j->err);
}

static void top_done(struct job *j)
{
	struct top *t = container_of(j, struct top, job);
	struct engine *engine = t->engine;
	struct container *c;

	if (j->status == 0 && engine_container_find(engine, t->id, &c, NULL) == 0)
		container_event(c->live, "top", NULL, NULL);
	if (j->status < 0)
		j->err.code = j->status;
	t->done(t->arg, j->status, &t->top, j->status < 0 ? &j->err : NULL);
	strs_done(&t->top.titles);
	LIST_EACH (row, &t->top.rows)
		strs_done(&row->cells);
	free(t->top.rows.v);
	free(t->id);
	free(t->group);
	free(t->args);
	free(t);
	engine_release(engine);
}

void engine_container_top(struct engine *engine, struct container *c, const char *args,
			  engine_top_done done, void *arg)
{
	struct top *t = xcalloc(1, sizeof *t);

	t->engine = engine;
	t->done = done;
	t->arg = arg;
	t->id = xstrdup(c->id);
	t->args = xstrdup(str_is_set(args) ? args : "-ef");
	t->group = container_group(c->live);
	t->job.run = top_run;
	t->job.done = top_done;
	/* Errors also go through the job, so that `done` is never called synchronously. */
	t->job.status = container_check_runs(c, &t->job.err);
	if (t->job.status == 0)
		t->job.status = ps_args_check(t->args, &t->job.err);
	engine_hold(engine);
	container_job_start(engine, c,
			    &t->job); /* ps can block on a process that waits for a mount */
}
