/*
 * Creates, finds and expires execs in tasks; see task_exec.h.
 *
 * task_exec_stream.c handles the I/O of a running exec.
 */
#include "manager/data/task_exec_impl.h"

#include <errno.h>
#include <string.h>
#include <utlist.h>

#include "base/id.h"
#include "base/limits/engine.h"
#include "base/limits/swarm/service.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/access/access.h"
#include "model/swarm/service.h"
#include "model/value/labels.h"
#include "model/value/one_off.h"

/* Lifecycle */

static void task_exec_forget(struct task_execs *all, struct live **at)
{
	struct live *x = *at;

	*at = x->next;
	all->n--;
	world_timer_stop(world_of(all), &x->limit);
	world_timer_stop(world_of(all), &x->soon);
	live_stream_drop(x, -ECANCELED, "the manager is shutting down");
	data_request_done(manager_services(all->manager)->data, &x->pending);
	buf_done(&x->request);
	buf_done(&x->in);
	buf_done(&x->out);
	table_done(&exec_config_table, &x->v.config);
	free(x->v.task);
	free(x->v.node);
	free(x->v.container);
	free(x->v.token);
	free(x->v.error);
	free(x);
}

/* Frees execs that have been idle for LIMIT_EXEC_KEPT_MS and, at the limit, the oldest idle one. */
static void exec_forget_old(struct task_execs *all)
{
	uint64_t now = world_mono_ms(world_of(all));
	bool full = all->n >= LIMIT_TASK_EXECS;

	for (struct live **at = &all->first, *x; (x = *at);) {
		bool idle = x->v.state == TASK_EXEC_CREATED || x->v.state == TASK_EXEC_ENDED;

		if (idle && !x->ops && (full || now - x->since_ms >= LIMIT_EXEC_KEPT_MS)) {
			task_exec_forget(all, at);
			full = false;
		} else {
			at = &x->next;
		}
	}
}

/* Returns the task's job if the exec attaches to the task's own command, or else NULL. */
static const struct service *attached_job(const struct store *store, const struct task *t,
					  const struct exec_config *config)
{
	const struct service *job = config->cmd.n ? NULL : store_service(store, t->service);

	return job && job->one_off &&
			       label_is(&job->spec.task.container->labels, ATTACHED_LABEL, "true")
		       ? job
		       : NULL;
}

/* A job's creator needs no grant to attach, because it has chosen the command in any case. */
int task_exec_access_check(const struct store *store, const struct access_token *token,
			   const struct task *t, const struct exec_config *config, struct err *e)
{
	const struct service *job = attached_job(store, t, config);

	if (!job)
		return access_exec_check(token, store, t, e);
	if (!access_is_scoped(token) || str_same(job->one_off->token, token->o.id))
		return 0;
	return err_set(e, -EACCES, "cannot attach to task %s: another client has created its job",
		       t->o.id);
}

static int exec_target_check(const struct store *store, const struct task *t,
			     const struct exec_config *config, struct err *e)
{
	const struct node *n = t->node ? store_node(store, t->node) : NULL;
	bool attaches = attached_job(store, t, config);

	if (attaches && t->status.state != TASK_STARTING)
		return err_set(e, -ESRCH, "task %s is not waiting for a client: it is %s", t->o.id,
			       task_state_name(t->status.state));
	if (!attaches && t->status.state != TASK_RUNNING)
		return err_set(e, -ESRCH, "task %s is not running: it is %s%s%s", t->o.id,
			       task_state_name(t->status.state),
			       str_is_set(t->status.err) ? ", " : "", str_or_empty(t->status.err));
	if (!n || n->status.state == NODE_DOWN)
		return err_set(e, -EHOSTUNREACH,
			       "node %s, which runs task %s, is down: cannot exec in the task "
			       "until the node is back",
			       str_or_empty(t->node), t->o.id);
	return 0;
}

/* `job` is the result of attached_job(). It decides which streams there are. */
static int exec_config_prepare(const struct service *job, struct exec_config *config,
			       struct buf *ret_json, struct err *e)
{
	uint32_t rows, cols;

	if (job) {
		config->tty = job->spec.task.container->tty;
		config->attach_stdin = job->spec.task.container->open_stdin;
	} else if (config->cmd.n == 0 || !*config->cmd.v[0]) {
		return err_set(e, -EINVAL, "No exec command specified");
	}
	if (config->privileged)
		return err_set(e, -EPERM,
			       "a privileged exec is allowed only on the task's own node: use "
			       "\"docker exec --privileged\" there");
	if (json_write(&exec_config_table, config, ret_json) < 0)
		return err_set(e, -EMSGSIZE,
			       "the command and its environment are larger than %u bytes",
			       LIMIT_EXEC_CONFIG);
	return console_size_read(config->console_size, &rows, &cols, e);
}

static void id_make(const struct world *w, char ret[ID_HOST_LEN + 1])
{
	uint8_t bytes[ID_HOST_LEN / 2];

	world_random(w, bytes, sizeof bytes);
	hex_encode(bytes, sizeof bytes, ret);
}

static struct live *exec_new(struct task_execs *all, const struct task *t,
			     struct exec_config *config)
{
	struct live *x = xcalloc(1, sizeof *x);

	id_make(world_of(all), x->v.id);
	x->all = all;
	x->v.task = xstrdup(t->o.id);
	x->v.node = xstrdup(t->node);
	x->v.container = xstrdup(t->status.container ? t->status.container->container : NULL);
	x->v.config = *config;
	*config = (struct exec_config){0};
	live_init(x);
	LL_APPEND(all->first, x);
	all->n++;
	return x;
}

int task_exec_create(struct manager *m, const struct access_token *token, const char *task,
		     struct exec_config *config, struct task_exec **ret, struct err *e)
{
	struct task_execs *all = manager_services(m)->execs;
	const struct store *store = manager_store(m);
	auto_buf json = BUF_INIT(LIMIT_EXEC_CONFIG);
	const struct task *t;
	struct live *x;
	int rc = task_exec_target(store, token, task, &t, e);

	if (rc == 0)
		rc = task_exec_access_check(store, token, t, config, e);
	if (rc == 0)
		rc = exec_target_check(store, t, config, e);
	if (rc == 0)
		rc = exec_config_prepare(attached_job(store, t, config), config, &json, e);
	if (rc < 0)
		return rc;
	exec_forget_old(all);
	if (all->n >= LIMIT_TASK_EXECS)
		return err_set(e, -EBUSY,
			       "%d execs started through this manager are still running: stop some "
			       "of them first, or use another manager",
			       LIMIT_TASK_EXECS);
	x = exec_new(all, t, config);
	x->v.token = token ? xstrdup(token->o.id) : NULL;
	x->request = json;
	json = BUF_INIT(0);
	*ret = &x->v;
	return 0;
}

struct task_exec *task_exec_find(struct manager *m, const char *id)
{
	struct live *x = manager_services(m)->execs->first;

	while (x && strcmp(x->v.id, id) != 0)
		x = x->next;
	return x ? &x->v : NULL;
}

int task_exec_start(struct task_exec *v, bool detach, uint32_t rows, uint32_t cols,
		    const struct task_exec_ops *ops, void *arg, struct err *e)
{
	struct live *x = live_of(v);
	const struct store *store = manager_store(x->all->manager);
	const struct task *t = store_task(store, x->v.task);
	int rc;

	if (x->v.state != TASK_EXEC_CREATED)
		return err_set(e, -EBUSY, "Error: Exec command %s is already running, or has run",
			       x->v.id);
	if (!t)
		return err_set(e, -ESRCH, "task %s no longer exists", x->v.task);
	rc = exec_target_check(store, t, &v->config, e);
	if (rc < 0)
		return rc;
	if (rows && cols) {
		x->rows = rows;
		x->cols = cols;
	}
	x->detach = detach;
	x->ops = ops;
	x->arg = arg;
	live_state_set(x, TASK_EXEC_STARTING);
	x->pending.taken = live_taken;
	x->pending.request.kind = DATA_KIND_EXEC;
	x->pending.request.node = xstrdup(x->v.node);
	x->pending.request.task = xstrdup(x->v.task);
	world_timer_start(world_of(x->all), &x->limit, LIMIT_EXEC_OPEN_MS);
	data_open_request(manager_services(x->all->manager)->data, &x->pending);
	return 0;
}

/* Failures of nodes and tasks */

static void node_lost(struct task_execs *all, const char *node)
{
	auto_free char *why = xasprintf(
		"node %s is down: lost contact with the process, which may still be running", node);

	for (struct live *x = all->first, *next; x; x = next) {
		next = x->next;
		if (x->v.state != TASK_EXEC_CREATED && x->v.state != TASK_EXEC_ENDED &&
		    strcmp(x->v.node, node) == 0)
			live_broken(x, -EHOSTUNREACH, why);
	}
}

/*
 * Releases the client of a task that has ended without a result, and so perhaps without a start.
 * After any other end, the node closes the stream when the client has all of the output.
 */
static void task_changed(struct task_execs *all, const struct task *t)
{
	bool exited = t->status.state == TASK_COMPLETE ||
		      (t->status.state == TASK_FAILED && t->status.container &&
		       t->status.container->exit_code);

	if (exited || !task_state_final(t->status.state))
		return;
	for (struct live *x = all->first, *next; x; x = next) {
		next = x->next;
		if (!x->v.config.cmd.n && x->v.state != TASK_EXEC_CREATED &&
		    strcmp(x->v.task, t->o.id) == 0)
			live_broken(x, -ECANCELED, "the task was stopped");
	}
}

static void exec_on_changed(void *arg, const struct object *old, const struct object *cur)
{
	const struct object *o = cur ? cur : old;

	if (o->kind == KIND_NODE && (!cur || ((const struct node *)cur)->status.state == NODE_DOWN))
		node_lost(arg, o->id);
	if (cur && cur->kind == KIND_TASK)
		task_changed(arg, (const struct task *)cur);
}

static void exec_on_applied(void *arg, uint64_t version, bool swapped)
{
	struct task_execs *all = arg;
	const struct store *store = manager_store(all->manager);
	const struct node *n;
	struct store_walk w;

	(void)version;
	if (!swapped)
		return;
	store_walk_kind(&w, store, KIND_NODE);
	while ((n = store_walk_next(&w)))
		if (n->status.state == NODE_DOWN)
			node_lost(all, n->o.id);
}

struct task_execs *task_execs_new(struct manager *m)
{
	struct task_execs *all = xcalloc(1, sizeof *all);

	all->manager = m;
	all->watch = (struct store_watch){
		.changed = exec_on_changed, .applied = exec_on_applied, .arg = all};
	store_watch_add(manager_store(m), &all->watch);
	return all;
}

void task_execs_free(struct task_execs *all)
{
	store_watch_remove(manager_store(all->manager), &all->watch);
	for (struct live *x = all->first; x; x = x->next)
		live_broken(x, -EAGAIN,
			    "the manager is shutting down; the process may still be running");
	/* Remaining output cannot be delivered any more, so notify each client now. */
	for (struct live *x = all->first; x; x = x->next) {
		const struct task_exec_ops *ops = TAKE_PTR(x->ops);

		if (ops && !x->notified)
			ops->end(x->arg);
	}
	while (all->first)
		task_exec_forget(all, &all->first);
	free(all);
}
