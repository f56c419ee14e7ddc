/*
 * Starting a container.
 *
 * A start is a sequence of steps, which this file has in their order. A step returns 0 if it is
 * complete, STEP_WAITS, or -errno with the reason in s->err. start_advance() runs them.
 */
#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "agent/container/container_confine.h"
#include "agent/container/container_donors.h"
#include "agent/container/container_run.h"
#include "agent/container/container_spares.h"
#include "agent/container/container_userns.h"
#include "agent/container/container_writers.h"
#include "agent/container/health/container_health.h"
#include "agent/container/logs/container_log.h"
#include "agent/container/mounts/container_cleanup.h"
#include "agent/container/mounts/container_images.h"
#include "agent/container/mounts/container_init_layer.h"
#include "agent/container/mounts/container_view.h"
#include "agent/container/mounts/container_volumes.h"
#include "agent/container/spec/apparmor.h"
#include "agent/container/spec/container_limits.h"
#include "agent/container/spec/container_runtime.h"
#include "agent/container/spec/container_spec.h"
#include "agent/container/spec/log_attributes.h"
#include "agent/container/state/container_paths.h"
#include "agent/container/usage/container_usage.h"
#include "agent/engine/container/shim_link.h"
#include "agent/engine/network/overlay_holds.h"
#include "agent/engine/run_dir.h"
#include "agent/network/network.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/timers.h"
#include "model/host/proxy.h"
#include "runtime/container/shim/shim_spare.h"

/* How long a shim may take to create the container. */
#define SPAWN_MS ((int)timer_ms(TIMER_SPAWN, 60000))
#define WATCH_MS 1000 /* interval of start_watch() */
#define CODE_NOT_STARTED 128
#define STEP_WAITS 1 /* the step has arranged for a call of start_advance() */

enum start_cause {
	START_REQUESTED,
	START_RESTART, /* the second half of a requested restart */
	START_DELAYED, /* the restart delay is over */
	START_AT_BOOT,
};

struct start {
	struct op op;
	enum start_cause cause;
	size_t step; /* the index of the next one in steps[] */
	struct job job;
	struct container *copy; /* the job's private copy */
	char *dir;
	char *log_attributes;
	struct engine_files *files; /* may be NULL */
	bool dns;
	int netns;                   /* network namespace of the container that it joins, or -1 */
	int spare_shim, spare_netns; /* or -1 */
	unsigned pending;            /* unfinished parts: the job, and the devices in spare_netns */
	struct donor_fds donors;
	struct shim_client client;
	struct shim_fds fds;
	struct cgroup_oom oom;
	struct shim_state state;
	uint64_t spawned_ms; /* when the shim was ready, or 0 */
	const char *aborted; /* why start_watch() killed the shim, or NULL */
	int exit_code;       /* 126 or 127 if the command cannot be executed */
	struct err err;
};

static struct start *start_of(struct op *op)
{
	return container_of(op, struct start, op);
}

static void container_start_free(struct op *op)
{
	struct start *s = start_of(op);

	table_free(&container_table, s->copy);
	engine_files_free(s->files);
	fd_close_at(&s->netns);
	fd_close_at(&s->spare_shim);
	fd_close_at(&s->spare_netns);
	donor_fds_done(&s->donors);
	free(s->dir);
	free(s->log_attributes);
	shim_client_done(&s->client);
	shim_fds_done(&s->fds);
	cgroup_oom_close(&s->oom);
}

static void start_advance(void *start, int status, const struct err *err);

/* ---- Step 1: ending copies, and releasing what the last run has left ---- */

static void start_cleaned(void *start)
{
	start_advance(start, 0, NULL);
}

static int start_clean(struct start *s)
{
	container_view_evict(s->op.live, VIEW_FOR_START, start_cleaned, s);
	return STEP_WAITS;
}

static int start_check_clean(struct start *s)
{
	if (!s->op.live->view)
		return 0;
	return err_set(&s->err, -EAGAIN,
		       "cannot start container %s: a copy of its files is stuck; check that its "
		       "mounts respond",
		       s->op.live->c->name);
}

/* The worker retries a task after the specific error, and a restart policy after -EAGAIN. */
static int start_check_lease(struct start *s)
{
	const struct container_live *l = s->op.live;
	int rc = engine_writers_may_start(l->engine, l->c, &s->err);

	return rc < 0 && !l->c->task ? -EAGAIN : rc;
}

/* ---- Step 2: the containers that must be running first, and addresses ---- */

/* Waits until the daemon has reconnected to each container whose namespace this one joins. */
static int start_await_donors(struct start *s)
{
	struct container_live *l = s->op.live;
	const struct host_config *h = &l->c->host;
	const char *const refs[] = {
		network_container_owner(l->c), namespace_donor(h, NAMESPACE_PID),
		namespace_donor(h, NAMESPACE_IPC), namespace_donor(h, NAMESPACE_UTS)};
	struct container *donor;

	for (size_t i = 0; i < ARRAY_LEN(refs); i++) {
		if (refs[i] && engine_container_find(l->engine, refs[i], &donor, NULL) == 0 &&
		    donor->phase == PHASE_RESTORING) {
			s->step--; /* repeat this step for the others */
			op_barrier(donor->live, start_advance, s);
			return STEP_WAITS;
		}
	}
	return 0;
}

static int other_find(struct engine *engine, const char *ref, const char *action,
		      struct container **ret, struct err *err)
{
	struct container *c;
	bool may_start;

	if (engine_container_find(engine, ref, &c, NULL) < 0)
		return err_set(err, -ESRCH, "cannot %s container %s: it was removed or renamed",
			       action, ref);
	may_start =
		c->status == CONTAINER_RESTARTING || c->phase == PHASE_RELEASING || c->live->ops;
	if (c->status != CONTAINER_RUNNING || c->phase == PHASE_RELEASING)
		return err_set(err, may_start ? -EAGAIN : -ESRCH,
			       "cannot %s a non running container: start %s first", action,
			       c->name);
	*ret = c;
	return 0;
}

static int others_check(struct start *s, struct err *err)
{
	struct container_live *l = s->op.live;
	struct container *other = NULL;
	struct strs linked = {0};
	int rc = 0;

	if (network_container_owner(l->c)) {
		rc = network_container_join(l->engine, l->c, err);
		if (rc == 0)
			rc = other_find(l->engine, network_container_owner(l->c), "join network of",
					&other, err);
		if (rc == 0)
			rc = container_userns_join(l->c, other, &s->donors, err);
		if (rc < 0)
			return rc;
		rc = network_container_namespace(l->engine, other, err);
		s->netns = MAX_OF(rc, -1);
		return MIN_OF(rc, 0);
	}
	network_links_names(l->engine, l->c, &linked);
	for (size_t i = 0; rc == 0 && i < linked.n; i++)
		rc = other_find(l->engine, linked.v[i], "link to", &other, err);
	strs_done(&linked);
	return rc;
}

static int donors_open(struct start *s, struct err *err)
{
	const struct container_live *l = s->op.live;
	int rc = 0;

	for (enum namespace_kind kind = 0; rc == 0 && kind < NAMESPACE_KINDS; kind++) {
		const char *ref = namespace_donor(&l->c->host, kind);
		auto_free char *action = NULL;
		struct container *donor = NULL;

		if (!ref)
			continue;
		action = xasprintf("join the %s namespace of", namespace_name(kind));
		rc = other_find(l->engine, ref, action, &donor, err);
		if (rc == 0)
			rc = donor_open(donor, kind, &s->donors, err);
		if (rc == 0)
			rc = container_userns_join(l->c, donor, &s->donors, err);
		if (rc == -ESRCH && kind == NAMESPACE_PID) /* Docker's status and words */
			rc = err_set(err, -EIO,
				     "failed to join PID namespace: container %s is not running; "
				     "start it first",
				     ref);
	}
	return rc;
}

static int start_prepare_networks(struct start *s)
{
	struct container_live *l = s->op.live;
	int rc = others_check(s, &s->err);

	if (rc == 0)
		rc = donors_open(s, &s->err);
	if (rc < 0)
		return rc;
	container_volumes_claim(l);
	network_container_prepare(l->engine, l->c, start_advance, s);
	return STEP_WAITS;
}

/* ---- Step 3: a job that mounts the volumes, writes the files and spawns the shim ---- */

/* An external runtime gets the environment in a file, and may copy that to its state directory. */
static int start_secret_env_set(const struct start *s, struct shim_config *shim, struct err *e)
{
	const char *root = s->op.live->engine->config.exec_root;
	struct statfs fs;

	if (shim->runtime.command.n && (statfs(root, &fs) < 0 || fs.f_type != TMPFS_MAGIC))
		return err_set(
			e, -EINVAL,
			"cannot set variables from secrets: the node's external runtime would "
			"write them to %s, which is not a tmpfs; move exec-root to one",
			root);
	shim->env_file = run_dir_file(s->dir, s->files->list.n);
	return 0;
}

static char *start_fd_path(int fd)
{
	return fd < 0 ? NULL : xasprintf("/proc/%d/fd/%d", getpid(), fd);
}

static int start_prepare_files(struct start *s, struct err *e)
{
	const struct engine *engine = s->op.live->engine;
	auto_free char *netns = start_fd_path(s->netns);
	struct container_spec_input in = {.c = s->copy,
					  .host = engine_defaults(engine),
					  .netns = netns,
					  .donors = &s->donors,
					  .init = engine->config.init_path,
					  .cgroup_parent = engine->config.cgroup_parent,
					  .dns = s->dns};
	struct snapshot snapshot = {0};
	struct shim_config shim = {0};
	struct spec spec = {0};
	int rc = snapshot_prepare(engine->images, s->copy->id, s->copy->image_id, &snapshot, e);

	if (rc < 0)
		return rc;
	in.snapshot = &snapshot;
	in.files = s->files;
	in.files_dir = s->dir;
	if (!s->copy->started_ns)
		rc = container_volumes_fill(engine, s->copy, &snapshot, FILL_AT_START, e);
	if (rc == 0)
		rc = container_init_layer(engine, &snapshot.lowers, e);
	if (rc == 0)
		rc = container_spec_make(&in, &spec, &shim, e);
	table_done(&snapshot_table, &snapshot);
	if (rc < 0)
		return rc;
	LIST_EACH (ns, &spec.linux_.namespaces)
		if (!ns->path && strcmp(ns->type, "network") == 0)
			ns->path = start_fd_path(s->spare_netns);
	shim.keep = container_data_dir(engine, s->copy->id);
	rc = container_log_configure(engine, s->copy, s->log_attributes, &shim.log, e);
	if (rc == 0 && s->files && s->files->env)
		rc = start_secret_env_set(s, &shim, e);
	if (rc == 0)
		rc = container_confine(s->copy, engine->config.exec_root, &spec, &shim, e);
	if (rc == 0)
		rc = run_dir_write(s->dir, &spec, &shim, e);
	if (rc == 0)
		rc = container_volumes_mount(s->copy, s->dir, e);
	if (rc == 0)
		rc = container_images_mount(engine, s->copy, s->files, s->dir, e);
	if (rc == 0 && s->files)
		rc = run_dir_files(s->dir, s->files, s->copy->userns, e);
	spec_done(&spec);
	shim_config_done(&shim);
	return rc;
}

static void start_spawn_run(struct job *j)
{
	struct start *s = container_of(j, struct start, job);
	const struct engine *engine = s->op.live->engine;
	auto_free char *group = container_cgroup_path(s->copy, engine->config.cgroup_parent);

	overlay_holds_release(engine->containers->overlays, s->copy->id);
	j->status = container_devices_probe(&s->copy->host, &j->err);
	if (j->status == 0)
		j->status = container_volumes_acquire(engine, s->copy, &j->err);
	if (j->status == 0)
		j->status = start_prepare_files(s, &j->err);
	if (j->status < 0)
		return;
	j->status = shim_spawn_with_spare(engine->shim_binary, TAKE_FD(s->spare_shim), s->dir,
					  SPAWN_MS, &s->client, &s->state, &s->fds, &j->err);
	if (j->status == -ENOENT) /* such as its user; 404 would mean that the container is gone */
		j->status = -EIO;
	if (j->status < 0)
		return;
	(void)cgroup_oom_open(CGROUP_ROOT, group, &s->oom);
	overlay_holds_take(engine->containers->overlays, s->copy->id, (pid_t)s->state.pid,
			   s->fds.pid);
}

/* The record keeps the limits, so that they apply again once the host has their controllers. */
static void start_limits_discard(struct container *copy)
{
	struct strs warnings = {0};

	container_limits_discard(&engine_host_features()->cgroups, &copy->host, &warnings);
	STRS_EACH (text, &warnings)
		log_warn("container %s: %s", copy->name, text);
	strs_done(&warnings);
}

/* A relay faces the network, so it must not share its address space layout with other shims. */
static bool start_can_use_spare_shim(const struct start *s)
{
	struct proxy_ports proxy;

	return container_proxy_read(&s->copy->config, &s->copy->host, &proxy, NULL) < 0 ||
	       !proxy.wanted;
}

/* A user namespace must own its network namespace, and an external runtime creates its own. */
static bool start_can_use_spare_netns(const struct start *s)
{
	const struct container *c = s->copy;

	return s->netns < 0 && strcmp(str_or_empty(c->host.network_mode), "host") != 0 &&
	       !c->userns && runtime_is_builtin(c->host.runtime);
}

/*
 * Kills the shim if a mount that has just died keeps the container from being set up or from
 * executing its command. A forced removal would otherwise wait in the queue behind the start.
 */
static void start_watch(struct timer *t)
{
	struct container_live *l = t->data;
	struct start *s = start_of(l->ops);
	bool late = s->spawned_ms && clock_mono_ms() - s->spawned_ms >= (uint64_t)SPAWN_MS;

	if ((late || l->forced_removals) && shim_kill_hard(s->dir, 0))
		s->aborted = late ? "its command was not executed in time; check that its mounts "
				    "respond"
				  : "it is being removed";
	else
		live_timer_start(l, start_watch, WATCH_MS);
}

static void start_part_done(struct start *s)
{
	if (--s->pending > 0)
		return;
	s->exit_code = s->job.status < 0 ? (int)s->state.exit_code : 0;
	start_advance(s, s->job.status, &s->job.err);
}

static void start_job_done(struct job *j)
{
	start_part_done(container_of(j, struct start, job));
}

static void start_connected_early(void *arg, int status, const struct err *err)
{
	struct start *s = arg;

	spares_refill(s->op.live->engine->containers->spares);
	start_part_done(s);
}

/* With a spare network namespace (container_spares.h), its devices are created beside the job. */
static int start_spawn(struct start *s)
{
	struct container_live *l = s->op.live;
	struct engine *engine = l->engine;
	struct spares *spares = engine->containers->spares;
	int rc = log_attributes_make(l->c, &s->log_attributes, &s->err);

	if (rc < 0)
		return rc;
	container_phase_apply(l->c, PHASE_ON_SPAWN);
	str_set(&l->c->apparmor_profile, apparmor_profile_of(&l->c->host));
	s->copy = table_dup(&container_table, l->c);
	start_limits_discard(s->copy);
	network_links_env(engine, l->c, &s->copy->config.env);
	free(l->group);
	l->group = container_cgroup_path(l->c, engine->config.cgroup_parent);
	s->dns = network_container_has_dns(engine, l->c);
	s->dir = container_run_dir(engine, l->c->id);
	if (start_can_use_spare_shim(s))
		s->spare_shim = spares_take_shim(spares);
	if (start_can_use_spare_netns(s))
		s->spare_netns = spares_take_netns(spares);
	s->pending = 1 + (s->spare_netns >= 0);
	s->job.run = start_spawn_run;
	s->job.done = start_job_done;
	container_job_start(engine, l->c, &s->job);
	if (s->spare_netns >= 0)
		network_container_connect_early(engine, l->c, s->spare_netns, start_connected_early,
						s);
	else
		spares_refill(spares);
	if (s->job.mode == JOB_MOUNT)
		live_timer_start(l, start_watch, WATCH_MS);
	return STEP_WAITS;
}

/* ---- Step 4: connecting the shim, the networks and the clients that are attached ---- */

static int start_connect(struct start *s)
{
	struct container_live *l = s->op.live;
	int rc = container_adopt(l, &s->client);

	if (rc < 0)
		return err_code(&s->err, rc, "cannot watch the shim");
	container_phase_apply(l->c, PHASE_ON_SPAWNED);
	s->spawned_ms = clock_mono_ms();
	l->pidfd = TAKE_FD(s->fds.pid);
	container_volumes_note(l->c, s->copy);
	container_volumes_emit(l, true);
	network_container_connect(l->engine, l->c, TAKE_FD(s->fds.netns), TAKE_FD(s->fds.dns_udp),
				  TAKE_FD(s->fds.dns_tcp), start_advance, s);
	return STEP_WAITS;
}

static void start_attached(void *start, const struct err *failure)
{
	start_advance(start, failure ? failure->code : 0, failure);
}

static int start_attach(struct start *s)
{
	attaches_connect(&s->op.live->attaches, start_attached, s);
	return STEP_WAITS;
}

/* ---- Step 5: executing the command ---- */

static void start_executed(void *arg, int status, int exit_code, const struct err *err)
{
	struct start *s = arg;

	s->exit_code = exit_code;
	start_advance(s, status, err);
}

static int start_lease(struct start *s)
{
	struct container_live *l = s->op.live;
	int rc = start_check_lease(s);

	return rc == 0 && l->link && container_lease_send(l, start_executed, s) ? STEP_WAITS : rc;
}

static int start_execute(struct start *s)
{
	struct container_live *l = s->op.live;

	if (l->c->phase != PHASE_LAUNCHING)
		return err_set(&s->err, -ECONNRESET,
			       "the container exited while it was being created");
	link_request(l->link, SHIM_START, NULL, 0, start_executed, s);
	return STEP_WAITS;
}

/* ---- The result ---- */

static void start_succeeded(struct start *s)
{
	struct container_live *l = s->op.live;
	struct container *c = l->c;

	live_timer_stop(l);
	container_phase_apply(c, PHASE_ON_RUNNING);
	c->pid = s->state.pid;
	/* Keep the start time that the shim reported, unless it is not after the previous exit. */
	if (c->started_ns <= c->finished_ns)
		c->started_ns = clock_wall_ns();
	c->finished_ns = 0;
	c->exit_code = 0;
	c->oom_killed = false;
	c->starts_again = false;
	str_set(&c->error, "");
	str_set(&c->unreleased, NULL);
	attaches_started(&l->attaches);
	health_start(l, true);
	container_save(l);
	container_oom_begin(l, &s->oom);
	container_event(l, "start", NULL, NULL);
	l->start_error = 0;
	if (s->cause == START_RESTART)
		container_event(l, "restart", NULL, NULL);
	op_end(&s->op, 0, NULL);
}

/* Reports the failure after the cleanup. A start that a client has requested is never retried. */
static void failure_report(void *arg)
{
	struct start *s = arg;
	struct container_live *l = s->op.live;
	struct container *c = l->c;
	bool was_restarting = c->status == CONTAINER_RESTARTING;
	bool retry = (s->cause == START_DELAYED || s->cause == START_AT_BOOT) &&
		     restart_after_failure(l, &s->err, s->cause == START_DELAYED);

	l->start_error = s->err.code;
	str_set(&c->error, err_text(&s->err));
	c->starts_again = false;
	container_phase_apply(c, retry ? PHASE_ON_RESTART : PHASE_ON_STOP);
	container_save(l);
	if (retry)
		container_start_delayed(l, 0);
	if (was_restarting && (!retry || s->err.code != -EAGAIN)) /* as after each exit */
		waits_wake(l, WAIT_NOT_RUNNING);
	if (!c->task)
		logs_ended(l);
	l->attaches.starting = false;
	attaches_exited(&l->attaches);
	if (c->host.auto_remove)
		container_queue_remove(l, true);
	op_end(&s->op, s->err.code, &s->err);
}

/* A stuck copy still uses the mounts, and cleans up when it ends. */
static void failure_clean(struct op *op)
{
	if (op->live->view)
		failure_report(op);
	else
		container_cleanup(op->live, failure_report, op);
}

static void start_failed(struct start *s, int code)
{
	struct container_live *l = s->op.live;

	live_timer_stop(l);
	s->err.code = s->exit_code ? -ENOEXEC : code;
	if (s->aborted)
		(void)err_set(&s->err, -ETIMEDOUT, "cannot start container %s: %s", l->c->name,
			      s->aborted);
	l->c->exit_code = s->exit_code ? s->exit_code : CODE_NOT_STARTED;
	container_phase_apply(l->c, PHASE_ON_FAILED);
	if (l->c->phase == PHASE_FAILING) {
		failure_clean(&s->op);
		return;
	}
	l->exit_op = &s->op;
	l->exit_then = failure_clean;
	if (!s->exit_code) /* otherwise the shim exits by itself */
		container_signal(l, SIGKILL, true);
}

static void start_advance(void *start, int status, const struct err *err)
{
	static int (*const steps[])(struct start * s) = {
		start_clean,        start_check_clean,      start_check_lease,
		start_await_donors, start_prepare_networks, start_spawn,
		start_connect,      start_attach,           start_lease,
		start_execute,
	};
	struct start *s = start;

	if (status < 0 && err)
		s->err = *err;
	while (status == 0 && s->step < ARRAY_LEN(steps))
		status = steps[s->step++](s);
	if (status < 0)
		start_failed(s, status);
	else if (status == 0)
		start_succeeded(s);
}

/* ---- The operation ---- */

static int start_check(const struct start *s, struct err *err)
{
	const struct container *c = s->op.live->c;

	if (c->paused)
		return err_set(err, -EBUSY, "cannot start a paused container, try unpause instead");
	if (c->status == CONTAINER_RUNNING)
		return err_code(err, -EALREADY, "container %s", c->id);
	if (c->files && !s->files)
		return err_set(err, -EPERM,
			       "container %s uses swarm secrets or configs, so only the swarm can "
			       "start it",
			       c->id);
	if (c->phase == PHASE_DEAD)
		return err_set(err, -EBUSY, "container %s is dead and cannot be started: remove it",
			       c->id);
	if (c->phase == PHASE_REMOVING)
		return err_set(err, -EBUSY, "container %s is being removed", c->id);
	return 0;
}

static void start_run(struct op *op)
{
	struct start *s = start_of(op);
	struct container_live *l = op->live;

	if (s->cause == START_DELAYED && l->c->phase != PHASE_RESTARTING) {
		op_end(op, 0, NULL);
		return;
	}
	if (start_check(s, &s->err) < 0) {
		(void)restart_abandon(l);
		op_end(op, s->err.code, &s->err);
		return;
	}
	live_timer_stop(l); /* cancels the restart delay */
	if (s->cause == START_REQUESTED || s->cause == START_RESTART)
		l->restart_delay_ms = l->c->restart_count = 0;
	l->c->stopped_by_user = l->c->interrupted = false;
	l->attaches.starting = l->c->config.stdin_once;
	container_phase_apply(l->c, PHASE_ON_START);
	spares_expect(l->engine->containers->spares);
	start_advance(s, 0, NULL);
}

static struct start *start_new(enum start_cause cause)
{
	struct start *s = xcalloc(1, sizeof *s);

	s->op.run = start_run;
	s->op.free = container_start_free;
	s->op.starts = true;
	s->cause = cause;
	s->netns = s->spare_shim = s->spare_netns = -1;
	s->donors = DONOR_FDS_INIT;
	s->fds = SHIM_FDS_INIT;
	s->oom = CGROUP_OOM_INIT;
	shim_client_init(&s->client);
	return s;
}

void engine_container_start_files(struct engine *engine, struct container *c,
				  struct engine_files *files, engine_done done, void *arg)
{
	struct start *s = start_new(START_REQUESTED);

	engine_action_time(engine, ACTION_CONTAINER_START, &done, &arg);
	s->files = files;
	op_queue(c->live, &s->op, done, arg);
}

void engine_container_start(struct engine *engine, struct container *c, engine_done done, void *arg)
{
	engine_container_start_files(engine, c, NULL, done, arg);
}

struct op *container_start_again(void)
{
	return &start_new(START_RESTART)->op;
}

/* ---- Starts by the restart policy ---- */

static void restart_on_due(struct timer *t)
{
	struct container_live *l = t->data;

	l->c->restart_count++;
	op_queue(l, &start_new(START_DELAYED)->op, NULL, NULL);
}

void container_start_delayed(struct container_live *l, int64_t ran_ns)
{
	if (!l->engine->closing)
		live_timer_start(l, restart_on_due, (uint64_t)restart_delay_next(l, ran_ns));
}

void container_start_at_boot(struct container_live *l)
{
	if (!restart_policy_is(l->c, "on-failure")) {
		op_queue(l, &start_new(START_AT_BOOT)->op, NULL, NULL);
		return;
	}
	/* Go through the timer, so that this counts as a restart. */
	container_phase_apply(l->c, PHASE_ON_RESTART);
	container_save(l);
	container_start_delayed(l, 0);
}
