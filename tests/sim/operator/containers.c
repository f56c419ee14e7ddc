/*
 * Simulated images, containers and volumes, behind the worker's `struct runner`.
 *
 * They belong to the host and outlive its daemon. A container behaves as its release says. A
 * download that is cancelled starts again from the beginning.
 *
 * A container gets its slot's unnamed volume when it starts. As in agent/worker/task_volumes.c, its
 * node finds earlier data in that volume at once, and new data at the next poll or the exit.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "base/limits/swarm/worker.h"
#include "base/str.h"
#include "model/service/service_data.h"
#include "sim/operator/follow.h"
#include "sim/operator/flaws.h"
#include "sim/operator/life.h"

#define STOPPED 143 /* the exit code after SIGTERM */
#define OP_US (30 * SIM_MS)
#define PROGRESS_US (5 * SECOND) /* between two reports of a download */

struct op {
	struct op *next;
	struct host *host;
	unsigned life;
	char task[TASK_KEPT_ID_MAX], kept[TASK_KEPT_ID_MAX];
	char service[32], service_id[ID_CLUSTER_LEN + 1];
	struct release *release;
	uint64_t slot, downloaded_us;
	unsigned mounts, needs; /* sets of volumes; it must not create the latter */
	bool one_off, read_only, lacks_bind_source, needs_port, keeps_unnamed, needs_unnamed;
	struct sim_event *event;
	runner_done done;
	void *done_arg;
};

static struct op *downloads;

static struct sim_container *container_find(const struct host *h, const char *task)
{
	struct sim_container *c = h->containers;

	while (c && strcmp(c->task, task) != 0)
		c = c->next;
	return c;
}

const char *container_name(const struct sim_container *c)
{
	static char text[128];

	(void)snprintf(text, sizeof text, "%s.%u.%.4s [%s] on %s", c->service, (unsigned)c->slot,
		       c->task, release_name(c->release), c->host->node.name);
	return text;
}

static bool port_is_missing(const struct sim_container *c)
{
	return c->needs_port && c->release->behaviour == WRONG_PORT;
}

/* Returns the paths of the app's VOLUMEs, or NULL. */
static const struct strs *image_volumes_of(const struct app *a)
{
	static const char *const texts[] = {[IMAGE_VOLUME_DATA] = "/var/lib/db",
					    [IMAGE_VOLUME_TEMPORARY] = "/var/cache/web",
					    [IMAGE_VOLUME_UNCHANGED] = "/var/www",
					    [IMAGE_VOLUME_SESSIONS] = "/app/sessions"};
	static struct strs paths[ARRAY_LEN(texts)];

	if (a->image_volume && !paths[a->image_volume].n)
		strs_add(&paths[a->image_volume], texts[a->image_volume]);
	return a->image_volume ? &paths[a->image_volume] : NULL;
}

static struct runner_state state_of(const struct sim_container *c)
{
	const struct strs *paths;
	bool probed;

	if (!c)
		return (struct runner_state){0};
	paths = image_volumes_of(c->release->app);
	probed = c->running && !app_is_job(c->release->app) && !c->one_off;
	return (struct runner_state){
		.exists = true,
		.running = c->running && !(c->stopping && flaw == FLAW_EARLY_STOP),
		.started = c->started,
		.starting = !probed || c->was_ready ? TASK_WAIT_NONE
			    : port_is_missing(c)    ? TASK_WAIT_LISTENER
						    : TASK_WAIT_READINESS,
		.listened = c->was_ready && c->release->behaviour != WRONG_PORT ? "80" : NULL,
		.unready = probed && c->was_ready && !c->ready,
		.container = c->id,
		.local_volumes = true,
		.image_volumes = paths,
		.written_volumes =
			c->found_written && flaw != FLAW_WRITES_UNREPORTED ? paths : NULL,
		.pid = c->running,
		.exit_code = c->exit_code,
		.finished_ns = c->finished_ns};
}

/* ---- Mounts ---- */

const char *volume_names[VOLUMES] = {"data", "files"};

void volume_unname(struct app *db, enum volume_index v)
{
	db->image_volume = IMAGE_VOLUME_DATA;
	history.unnamed = v;
	volume_names[v] = unnamed_volume_name(db->name, 1, image_volumes_of(db)->v[0]);
	trace("%s keeps data in the unnamed volume %s", db->name, volume_names[v]);
}

/* Returns whether a check of the container's unnamed volume would find data after its start. */
static bool unnamed_is_written(const struct sim_container *c)
{
	enum image_volume kind = c->release->app->image_volume;

	return c->keeps_unnamed && (kind == IMAGE_VOLUME_DATA || kind == IMAGE_VOLUME_SESSIONS);
}

unsigned host_volumes(const struct host *h)
{
	unsigned set = 0;

	for (enum volume_index v = 0; v < VOLUMES; v++)
		set |= (unsigned)h->volumes[v].exists << v;
	return set;
}

unsigned volumes_named(const struct strmap *names)
{
	unsigned set = 0;

	for (enum volume_index v = 0; v < VOLUMES; v++)
		set |= (unsigned)(strmap_get(names, volume_names[v]) != NULL) << v;
	return set;
}

bool volumes_are_used(const struct host *h, unsigned set)
{
	for (const struct sim_container *c = h->containers; c; c = c->next)
		if (c->running && (c->mounts & set))
			return true;
	return false;
}

static const struct mount *mount_find(const struct task_spec *spec, const char *source)
{
	LIST_EACH (m, &spec->container->mounts)
		if (str_same(m->source, source))
			return m;
	return NULL;
}

bool bind_source_is_missing(const struct host *h, const struct task_spec *spec)
{
	return h->lacks_bind_source && mount_find(spec, BIND_SOURCE);
}

/* ---- What a container does by itself ---- */

static void container_notify(const struct sim_container *c)
{
	const struct runner_state state = state_of(c);

	if (c->host->changed)
		c->host->changed(c->host->changed_arg, c->task, &state);
}

void containers_tick(void)
{
	EACH_CONTAINER (c) {
		if (!c->running || c->found_written || !unnamed_is_written(c) || !c->host->worker ||
		    history.sim.now < c->started_at + LIMIT_UNNAMED_POLL_MS * SIM_MS)
			continue;
		c->found_written = true;
		container_notify(c);
	}
}

static void container_after(struct sim_container *c, uint64_t us, void (*fire)(void *arg))
{
	if (c->event)
		sim_cancel(&history.sim, c->event);
	c->event = fire ? sim_after(&history.sim, us, NULL, fire, NULL, c) : NULL;
}

void container_exit(struct sim_container *c, int exit_code)
{
	trace("    %s exits with %d", container_name(c), exit_code);
	container_after(c, 0, NULL);
	if (history.protects && c->stopping)
		data_write(c);
	if (life.active && c->stopping && exit_code == STOPPED)
		life_clean_stop(c);
	if (exit_code && !c->stopping)
		check_container_failure(c);
	if (c->stopping)
		c->host->progress_at = history.sim.now;
	shim_exit(c);
	c->running = c->ready = c->stopping = c->sick = false;
	c->found_written = unnamed_is_written(c);
	c->exit_code = exit_code;
	c->finished_ns = wall_ns();
	container_notify(c);
}

void container_ready_set(struct sim_container *c, bool ready)
{
	trace("    %s is %s", container_name(c), ready ? "ready" : "unready");
	c->ready = ready;
	c->was_ready = true;
	if (ready)
		check_container_ready(c);
	else
		check_container_failure(c);
	container_notify(c);
}

static void on_exit_due(void *arg)
{
	struct sim_container *c = arg;

	c->event = NULL;
	if (app_is_job(c->release->app) && !c->stopping && container_is_frozen(c))
		container_after(c, SHIM_RETRY_US, on_exit_due);
	else
		container_exit(c, c->stopping ? STOPPED : c->exits);
}

static void on_late_crash_due(void *arg)
{
	struct sim_container *c = arg;

	c->event = NULL;
	if (!c->release->good)
		container_exit(c, 1);
}

static void on_unready_due(void *arg)
{
	struct sim_container *c = arg;

	c->event = NULL;
	container_ready_set(c, false);
}

static void on_ready_due(void *arg)
{
	struct sim_container *c = arg;

	c->event = NULL;
	if (c->exits)
		container_after(c, random_in(SECOND / 2, 2 * SECOND), on_exit_due);
	if (c->release->behaviour == TURNS_UNREADY)
		container_after(c, random_in(SECOND / 2, 2 * SECOND), on_unready_due);
	if (c->release->behaviour == CRASHES_LATE)
		container_after(c, random_in(8 * SECOND, 12 * SECOND), on_late_crash_due);
	container_ready_set(c, true);
}

static void container_start(struct sim_container *c)
{
	enum behaviour behaviour = c->release->behaviour;

	trace("    %s starts", container_name(c));
	c->exits = behaviour == CRASHES ||
		   ((behaviour == EXITS_ONCE || behaviour == CONVERTS) && !c->release->started);
	c->superseded = 0;
	check_container_start(c);
	c->started = c->running = true;
	c->was_ready = false;
	c->started_at = history.sim.now;
	if (behaviour == NEVER_READY || port_is_missing(c))
		return;
	if (c->release->image) /* a migration, which the next digests must not interrupt */
		container_after(c, random_in(SECOND, 25 * SECOND), on_exit_due);
	else if (behaviour == CRASHES_LATE) /* so that its update lasts */
		container_after(c, random_in(3 * SECOND, 8 * SECOND), on_ready_due);
	else if (app_is_job(c->release->app) &&
		 (following.kind || life.active)) /* long enough to meet the next step */
		container_after(c, random_in(SECOND, 15 * SECOND), on_exit_due);
	else if (app_is_job(c->release->app) || c->one_off || (c->exits && c->release->number % 2))
		container_after(c, random_in(SECOND / 2, 3 * SECOND), on_exit_due);
	else
		container_after(c,
				behaviour == STARTS_SLOWLY ? random_in(10 * SECOND, 20 * SECOND)
							   : random_in(SECOND / 10, SECOND),
				on_ready_due);
}

/* ---- Operations ---- */

static struct op *op_new(struct host *h, const char *task, void (*fire)(void *arg),
			 runner_done done, void *done_arg)
{
	struct op *op = xcalloc(1, sizeof *op);

	*op = (struct op){.host = h, .life = h->node.life, .done = done, .done_arg = done_arg};
	(void)snprintf(op->task, sizeof op->task, "%s", task);
	op->event = host_after(h, random_in(1, OP_US), fire, op);
	return op;
}

static void op_end(struct op *op, int status, const char *message)
{
	const struct runner_state state = state_of(container_find(op->host, op->task));
	struct err e = ERR_INIT;

	if (status < 0)
		(void)err_set(&e, status, "%s", message);
	op->done(op->done_arg, status, &state, &e);
	free(op);
}

static void volumes_create(const struct sim_container *c)
{
	for (enum volume_index v = 0; v < VOLUMES; v++) {
		if (!(c->mounts & ~host_volumes(c->host) & 1u << v))
			continue;
		trace("    %s creates the empty volume %s", container_name(c), volume_names[v]);
		c->host->volumes[v].exists = true;
		host_describe_later(c->host);
	}
}

static void container_create(const struct op *op)
{
	static unsigned created;
	struct sim_container *c = xcalloc(1, sizeof *c);
	struct host *h = op->host;

	*c = (struct sim_container){.host = h,
				    .release = op->release,
				    .slot = op->slot,
				    .mounts = op->mounts,
				    .read_only = op->read_only,
				    .one_off = op->one_off};
	memcpy(c->task, op->task, sizeof c->task);
	memcpy(c->service, op->service, sizeof c->service);
	memcpy(c->service_id, op->service_id, sizeof c->service_id);
	(void)snprintf(c->id, sizeof c->id, "c%u", ++created);
	LL_APPEND(h->containers, c);
	volumes_create(c);
}

/* Tasks of one host share a download. Returns whether it is still in progress. */
static bool download_advance(struct op *op, void (*fire)(void *arg))
{
	size_t image = (size_t)(op->release - history.releases);
	struct host *h = op->host;
	uint64_t step;
	char text[64];

	op->downloaded_us = MAX_OF(op->downloaded_us, h->downloaded_us[image]);
	h->downloaded_us[image] = op->downloaded_us;
	if (h->has_image[image] || op->downloaded_us >= op->release->download_us) {
		h->has_image[image] = true;
		return false;
	}
	step = MIN_OF(op->release->download_us - op->downloaded_us, (uint64_t)PROGRESS_US);
	(void)snprintf(text, sizeof text, "pulling: %u MB", (unsigned)(op->downloaded_us / SECOND));
	if (!op->downloaded_us)
		trace("    %s downloads %s for %u s", h->node.name, release_name(op->release),
		      (unsigned)(op->release->download_us / SECOND));
	op->downloaded_us += step;
	op->event = host_after(h, step, fire, op);
	h->changed(h->changed_arg, op->task,
		   &(struct runner_state){.doing = text,
					  .downloading = flaw != FLAW_DOWNLOAD_UNREPORTED});
	return true;
}

static void prepare_fire(void *arg)
{
	struct op *op = arg;

	if (op->release->behaviour != HAS_NO_IMAGE && download_advance(op, prepare_fire))
		return;
	LL_DELETE(downloads, op);
	if (op->release->behaviour == HAS_NO_IMAGE) {
		op_end(op, -ENOENT, "no such image");
		return;
	}
	if (!container_find(op->host, op->task) && (op->needs & ~host_volumes(op->host))) {
		op_end(op, -EINVAL, "the volume is missing");
		return;
	}
	if (op->lacks_bind_source) {
		op_end(op, -EINVAL, "the bind source does not exist");
		return;
	}
	if (!container_find(op->host, op->task))
		container_create(op);
	op_end(op, 0, NULL);
}

static void run_prepare(void *arg, const struct task *t, const struct template *tpl,
			runner_done done, void *done_arg)
{
	struct op *op = op_new(arg, t->o.id, prepare_fire, done, done_arg);

	op->release = release_of(&tpl->spec);
	op->slot = t->slot;
	op->one_off = strstr(tpl->service_name, "-run-") != NULL;
	(void)snprintf(op->service, sizeof op->service, "%s", tpl->service_name);
	(void)snprintf(op->service_id, sizeof op->service_id, "%s", t->service);
	op->lacks_bind_source = bind_source_is_missing(arg, &tpl->spec);
	for (enum volume_index v = 0; v < VOLUMES; v++) {
		const struct mount *m = mount_find(&tpl->spec, volume_names[v]);

		if (!m)
			continue;
		op->mounts |= 1u << v;
		op->read_only = m->read_only;
		if (!m->read_only && task_needs_volume(t, tpl, volume_names[v]))
			op->needs |= 1u << v;
	}
	LL_APPEND(downloads, op);
}

static void cancel_fire(void *arg)
{
	op_end(arg, -ECANCELED, "the task is no longer wanted");
}

static void run_give_up(void *arg, const char *task)
{
	struct host *h = arg;
	struct op *op = downloads;

	while (op && (op->host != h || op->life != h->node.life || strcmp(op->task, task) != 0))
		op = op->next;
	if (!op)
		return;
	LL_DELETE(downloads, op);
	h->downloaded_us[op->release - history.releases] = 0;
	sim_cancel(&history.sim, op->event);
	(void)host_after(h, 1, cancel_fire, op);
}

/* Returns false if the managers expect data in the slot's unnamed volume, and the host lacks it. */
static bool unnamed_mount(struct sim_container *c, const struct op *op)
{
	const struct sim_volume *volume = &c->host->volumes[history.unnamed];

	c->keeps_unnamed = op->keeps_unnamed;
	if (!c->keeps_unnamed || c->release->app->image_volume != IMAGE_VOLUME_DATA ||
	    c->mounts & 1u << history.unnamed)
		return true;
	if (op->needs_unnamed && !volume->exists)
		return false;
	c->found_written = volume->data;
	c->mounts |= 1u << history.unnamed;
	volumes_create(c);
	return true;
}

static void start_fire(void *arg)
{
	struct op *op = arg;
	struct sim_container *c = container_find(op->host, op->task);
	struct err e = ERR_INIT;
	int rc;

	if (c && !c->running && ((c->mounts & ~host_volumes(op->host)) || !unnamed_mount(c, op))) {
		op_end(op, -ENOENT, "the volume cannot be mounted");
		return;
	}
	rc = c && !c->running ? shim_launch(c, &e) : 0;
	if (rc == SHIM_DELAYED)
		(void)host_after(op->host, SHIM_RETRY_US, start_fire, op);
	else if (rc < 0)
		op_end(op, rc, e.msg);
	if (rc != 0)
		return;
	if (c && !c->running) {
		c->needs_port = op->needs_port;
		container_start(c);
	}
	op_end(op, c ? 0 : -ENOENT, "the container is gone");
}

static void run_start(void *arg, const struct task *t, const struct template *tpl,
		      const struct vault *vault, runner_done done, void *done_arg)
{
	struct op *op = op_new(arg, t->o.id, start_fire, done, done_arg);

	op->needs_port = t->required_ports && t->status.state < TASK_RUNNING;
	op->keeps_unnamed = task_keeps_unnamed(t, tpl);
	op->needs_unnamed = task_lists_volume(t, volume_names[history.unnamed]);
}

/* A container with a volume takes several seconds to exit, and writes until then. */
void container_signal(struct sim_container *c)
{
	uint64_t us;

	if (c->stopping)
		return;
	trace("    %s gets its stop signal", container_name(c));
	us = random_in(1, c->mounts ? 8 * SECOND : SECOND / 2);
	c->stopping = true;
	c->ready = false;
	c->exit_at = history.sim.now + us;
	container_after(c, us, on_exit_due);
}

static void stop_fire(void *arg)
{
	struct op *op = arg;
	struct sim_container *c = container_find(op->host, op->task);
	uint64_t us;

	if (!c || !c->running || (c->stopping && flaw == FLAW_EARLY_STOP)) {
		op_end(op, 0, NULL);
		return;
	}
	if (!shim_stop_begin(c)) {
		(void)host_after(op->host, SHIM_RETRY_US, stop_fire, op);
		return;
	}
	container_signal(c);
	us = flaw == FLAW_EARLY_STOP ? 0 : c->exit_at - history.sim.now;
	(void)host_after(op->host, us + 1, stop_fire, op);
}

static void run_stop(void *arg, const char *task, int64_t grace_ns, runner_done done,
		     void *done_arg)
{
	(void)op_new(arg, task, stop_fire, done, done_arg);
}

static void remove_fire(void *arg)
{
	struct op *op = arg;
	struct sim_container *c = container_find(op->host, op->task);

	if (c && !shim_stop_begin(c)) {
		(void)host_after(op->host, SHIM_RETRY_US, remove_fire, op);
		return;
	}
	if (c && c->running) {
		c->stopping = true;
		container_exit(c, 137);
	}
	if (c)
		LL_DELETE(op->host->containers, c);
	free(c);
	op_end(op, 0, NULL);
}

static void run_remove(void *arg, const char *task, runner_done done, void *done_arg)
{
	(void)op_new(arg, task, remove_fire, done, done_arg);
}

static void keep_fire(void *arg)
{
	struct op *op = arg;
	struct sim_container *c = container_find(op->host, op->task);

	if (c)
		memcpy(c->task, op->kept, sizeof c->task);
	op_end(op, 0, NULL);
}

static void run_keep(void *arg, const char *task, const char *kept, runner_done done,
		     void *done_arg)
{
	(void)snprintf(op_new(arg, task, keep_fire, done, done_arg)->kept, TASK_KEPT_ID_MAX, "%s",
		       kept);
}

static void run_inspect(void *arg, const char *task, struct runner_state *ret)
{
	*ret = state_of(container_find(arg, task));
}

static void run_watch(void *arg, runner_changed changed, void *changed_arg)
{
	struct host *h = arg;

	h->changed = changed;
	h->changed_arg = changed_arg;
}

static void run_list(void *arg, struct strs *ret)
{
	const struct host *h = arg;

	for (const struct sim_container *c = h->containers; c; c = c->next)
		strs_add(ret, c->task);
}

struct runner host_runner(struct host *h)
{
	static const struct runner_ops ops = {.prepare = run_prepare,
					      .give_up = run_give_up,
					      .start = run_start,
					      .stop = run_stop,
					      .keep = run_keep,
					      .remove = run_remove,
					      .inspect = run_inspect,
					      .watch = run_watch,
					      .list = run_list};

	return (struct runner){.ops = &ops, .arg = h};
}
