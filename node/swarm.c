/*
 * Starting and stopping a swarm member.
 *
 * This file starts the stream hub, the manager and the agent in that order, and stops them in
 * reverse. See swarm.h.
 */
#include "node/swarm.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "agent/engine/engine_lease.h"
#include "agent/engine/engine_disk.h"
#include "agent/engine/engine_encryption.h"
#include "agent/engine/engine_plugins.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/external_ca.h"
#include "node/swarm_impl.h"
#include "manager/rules/managers.h"

#define DISK_RETRY_MS 10000 /* retry interval for starting a manager on a full disk */

void swarm_manager_set(struct swarm *s, struct manager *m)
{
	swarm_lock_watch(s, m);
	s->manager = m;
	if (s->config.manager_changed)
		s->config.manager_changed(s->config.arg, m);
}

void swarm_complete(struct swarm *s, int status, const struct err *e)
{
	swarm_done done = TAKE_PTR(s->done);

	if (done)
		done(s->done_arg, status, status == 0 ? s->state.node : NULL, e);
}

bool swarm_is_steady(const struct swarm *s)
{
	return s->phase == SWARM_ACTIVE && !s->changing && !s->stopping && !s->closed;
}

bool swarm_is_stuck(const struct swarm *s)
{
	return (s->phase == SWARM_DAMAGED || s->phase == SWARM_LOCKED ||
		(s->phase == SWARM_STARTING && s->error.code)) &&
	       !s->changing && !s->stopping && !s->closed && !s->done;
}

const struct store *swarm_store(const struct swarm *s)
{
	const struct store *store = s->manager ? manager_store(s->manager) : NULL;

	return store && s->state.role == ROLE_MANAGER && store_cluster(store) ? store : NULL;
}

bool swarm_is_sole_manager(const struct swarm *s)
{
	struct call_card card = {0};
	bool sole;

	if (swarm_store(s) && manager_is_leading(s->manager))
		managers_list(swarm_store(s), &card.managers.v, &card.managers.n);
	sole = card.managers.n == 1 && strcmp(card.managers.v[0].node, s->state.node) == 0;
	table_done(&call_card_table, &card);
	return sole;
}

static int on_expired_peer(const struct stream_peer *peer, void *data, struct err *e)
{
	struct swarm *s = data;

	return s->manager ? manager_expired_peer_check(s->manager, peer, e) : e->code;
}

/* ---- Starting the components, in order ---- */

int swarm_hub_start(struct swarm *s, struct err *e)
{
	struct stream_hub_conf conf = {
		.features = STREAM_FEATURE_ROLLBACK_MARKS | STREAM_FEATURE_SHARING |
			    STREAM_FEATURE_DRAINING | STREAM_FEATURE_TRACING | STREAM_FEATURE_USAGE,
		.excuse = on_expired_peer,
		.data = s};
	struct tls_identity *identity = NULL;
	int rc = swarm_state_identity(&s->state, &identity, e);

	if (rc < 0)
		return rc;
	swarm_clone_detect(s);
	conf.machine = s->machine;
	s->hub = stream_hub_new(s->config.loop, &conf);
	stream_hub_set_identity(s->hub, identity);
	tls_identity_unref(identity);
	if (s->state.role != ROLE_MANAGER)
		return 0;
	return swarm_listen(s, e);
}

int swarm_seal_key(struct swarm *s, struct seal_key **ret, struct err *e)
{
	return swarm_raft_key_load(s->dir, &s->state.wrap, ret, e);
}

int swarm_disk_open(struct swarm *s, struct err *e)
{
	auto_free char *dir = xasprintf("%s/raft", s->dir);
	int rc;

	rollback_marks_free(TAKE_PTR(s->rollback_marks)); /* left by a previous attempt */
	rc = rollback_marks_open(&s->rollback_marks, s->dir, &s->world, s->state.raft_id, e);
	if (rc == 0)
		rc = swarm_clone_hold(s, e);
	if (rc == 0 && swarm_outdated(s))
		rc = err_set(e, -ESTALE, "%s", rollback_marks_outdated(s->rollback_marks));
	if (rc == 0)
		rc = swarm_seal_key(s, &s->seal_key, e);
	return rc < 0 ? rc : raft_disk_new(&s->disk, s->config.loop, dir, s->seal_key, e);
}

/*
 * Leadership is normally queried on demand. This callback only completes a request that is waiting
 * for this manager to become the leader.
 */
static void on_manager_changed(void *arg)
{
	struct swarm *s = arg;

	if (s->until_leads && s->manager && manager_is_leading(s->manager)) {
		s->until_leads = false;
		swarm_complete(s, 0, NULL);
	}
}

static void on_suspected(void *arg, const char *why)
{
	swarm_role_suspected(arg, why);
}

void swarm_outdated_set(struct swarm *s, const struct err *why)
{
	auto_free char *text = xasprintf(
		"%s. This manager stays out of the quorum to prevent data loss, and resynchronises "
		"automatically once a majority of the managers is running. If the others are "
		"permanently lost, run `shoal swarm recover` on the manager with the latest state",
		why->msg);

	if (s->phase != SWARM_ACTIVE || rollback_marks_outdated(s->rollback_marks))
		return;
	rollback_marks_set_outdated(s->rollback_marks, text);
	swarm_restart(s);
}

static void on_outdated(void *arg, const struct err *why)
{
	swarm_outdated_set(arg, why);
}

bool swarm_outdated(const struct swarm *s)
{
	return swarm_clone_is_held(s) ||
	       (s->rollback_marks && rollback_marks_outdated(s->rollback_marks));
}

static int known_address(void *arg, const char *node, char ret[STREAM_ADDRESS_MAX])
{
	const struct swarm *s = arg;

	LIST_EACH (m, &s->state.managers) {
		if (strcmp(m->node, node) != 0)
			continue;
		(void)snprintf(ret, STREAM_ADDRESS_MAX, "%s", m->addr);
		return 0;
	}
	return -ENOENT;
}

void swarm_manager_config(struct swarm *s, struct manager_config *ret)
{
	*ret = (struct manager_config){.world = &s->world,
				       .hub = s->hub,
				       .io = raft_disk_io(s->disk),
				       .node = s->state.node,
				       .machine = s->machine,
				       .raft_id = s->state.raft_id,
				       .raft = {.election_ms = s->config.election_ms,
						.heartbeat_ms = s->config.heartbeat_ms},
				       .rollback_marks = s->rollback_marks,
				       .external_ca = external_ca_transport(s),
				       .outdated = on_outdated,
				       .arg = s,
				       .address = known_address,
				       .changed = on_manager_changed,
				       .suspected = on_suspected};
}

/* Schedules a retry if the start failed on a full or read-only disk before the Raft log was opened.
 */
static void disk_retry_schedule(struct swarm *s, const struct err *e)
{
	if ((e->code != -ENOSPC && e->code != -EROFS) || s->disk)
		return;
	seal_key_unref(TAKE_PTR(s->seal_key));
	world_timer_start(&s->world, &s->disk_retry, DISK_RETRY_MS);
}

/*
 * Starts the manager. If that fails, the agent carries on with the other managers, and the reason
 * is reported in the log and in `info`.
 */
static void manager_start(struct swarm *s)
{
	struct manager_config config;
	struct manager *m = NULL;
	struct err e = ERR_INIT;
	/* save the role first, or a restart as a worker would set the log aside */
	int rc = swarm_cert_save(s, &e);

	if (rc == 0)
		rc = swarm_role_log_reconcile(s, &e);
	if (rc == 0)
		rc = swarm_disk_open(s, &e);
	if (rc == 0) {
		swarm_manager_config(s, &config);
		rc = manager_open(&m, &config, &e);
	}
	if (rc == 0) {
		s->error = ERR_INIT;
		swarm_manager_set(s, m);
		return;
	}
	if (s->error.code != e.code) /* log each error once */
		log_error("cannot start this node's manager: %s", e.msg);
	s->error = e;
	disk_retry_schedule(s, &e);
}

static void disk_retry_fire(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, disk_retry);

	if (s->phase != SWARM_ACTIVE || s->state.role != ROLE_MANAGER || s->manager)
		return;
	manager_start(s);
	swarm_lock_start(s);
	if (s->session) /* a root rotation waits until the certificate has been saved */
		session_client_describe(s->session);
}

int swarm_start(struct swarm *s, struct err *e)
{
	int rc = s->state.old_log ? swarm_log_switch(s->dir, &s->state, e) : 0;

	if (rc == 0)
		rc = swarm_hub_start(s, e);
	if (rc < 0)
		return rc;
	if (s->state.role == ROLE_MANAGER)
		manager_start(s);
	else
		swarm_role_log_retire(s);
	swarm_lock_start(s);
	rc = swarm_agent_start(s, e);
	if (rc == 0) {
		s->phase = SWARM_ACTIVE;
		swarm_cert_watch(s);
		if (s->manager && s->state.managers.n > 1) /* the swarm may have been recovered */
			swarm_consult(s, NULL);
	}
	return rc;
}

/*
 * ---- Stopping ----
 *
 * Each step ends in a callback that begins the next. Nothing is stopped twice during daemon
 * shutdown: a new stop for another reason is skipped, and a stop already in progress finishes the
 * shutdown.
 */

struct stop {
	struct swarm *swarm;
	void (*next)(struct swarm *s);
};

static void swarm_stop_end(void *arg)
{
	struct stop *stop = arg;
	struct swarm *s = stop->swarm;
	void (*next)(struct swarm * s) = stop->next;
	bool last = s->closed && !s->changing && next != swarm_closed;

	s->hub = NULL;
	s->listener = NULL;
	if (s->disk)
		raft_disk_free(TAKE_PTR(s->disk));
	seal_key_unref(TAKE_PTR(s->seal_key));
	rollback_marks_free(TAKE_PTR(s->rollback_marks));
	free(stop);
	s->stopping = false;
	next(s);
	if (last)
		swarm_closed(s);
}

static void stop_hub(void *arg)
{
	struct stop *stop = arg;
	struct swarm *s = stop->swarm;

	if (s->hub)
		stream_hub_close(s->hub, swarm_stop_end, stop);
	else
		swarm_stop_end(stop);
}

static void stop_manager(void *arg)
{
	struct stop *stop = arg;
	struct swarm *s = stop->swarm;
	struct manager *m = s->manager;

	s->session = NULL;
	if (s->logs)
		data_logs_free(TAKE_PTR(s->logs));
	if (s->execs)
		data_execs_free(TAKE_PTR(s->execs));
	if (s->usage)
		usage_reporter_free(TAKE_PTR(s->usage));
	if (s->volumes)
		volume_reporter_close(TAKE_PTR(s->volumes));
	if (s->measurer)
		measurer_free(TAKE_PTR(s->measurer));
	if (s->worker)
		worker_close(TAKE_PTR(s->worker));
	if (s->listener)
		stream_listener_close(TAKE_PTR(s->listener));
	if (!m) {
		stop_hub(stop);
		return;
	}
	swarm_manager_set(s, NULL);
	manager_close(m, stop_hub, stop);
}

void swarm_stop(struct swarm *s, void (*next)(struct swarm *s))
{
	struct stop *stop;

	if (s->closed && !s->changing && next != swarm_closed)
		return;
	stop = xcalloc(1, sizeof *stop);
	stop->swarm = s;
	stop->next = next;
	s->stopping = true;
	swarm_cert_stop(s);
	swarm_lock_stop(s);
	swarm_role_stop(s);
	world_timer_stop(&s->world, &s->disk_retry);
	world_timer_stop(&s->world, &s->hold);
	swarm_follow_stop(s);
	swarm_call_stop(s);
	engine_leases_attach(s->config.engine, NULL, NULL);
	engine_encryption_detach(s->config.engine);
	engine_volume_drivers_watch(s->config.engine, NULL, NULL);
	engine_disk_watch(s->config.engine, NULL, NULL);
	engine_share_detach(s->config.engine);
	engine_trace_attach(s->config.engine, NULL, NULL);
	engine_overlay_watch(s->config.engine, NULL, NULL);
	if (s->session)
		session_client_close(s->session, stop_manager, stop);
	else
		stop_manager(stop);
}

/* ---- API callbacks, opening and closing ---- */

static struct manager *api_manager_of(void *arg)
{
	return ((struct swarm *)arg)->manager;
}

static bool api_active(void *arg)
{
	return ((struct swarm *)arg)->phase != SWARM_INACTIVE;
}

struct api_swarm *swarm_api(struct swarm *s)
{
	return &s->api;
}

/*
 * Records that the swarm's files are unreadable. The daemon keeps running, because the operator
 * needs it in order to leave or recover the swarm.
 */
static void damage_note(struct swarm *s, const struct err *why)
{
	(void)err_set(
		&s->damage, why->code, "cannot read this node's swarm state: %.200s. %s",
		err_text(why),
		s->state.role == ROLE_MANAGER
			? "If the swarm has no other manager, do not leave it: `shoal swarm "
			  "recover` rebuilds these files from the Raft log. Otherwise run "
			  "`swarm leave --force`, which stops this node's tasks, and join again"
			: "Run `swarm leave --force`, which stops this node's tasks, and join "
			  "again");
	log_error("%s", s->damage.msg);
	swarm_clone_detect(s);
}

void swarm_resume(struct swarm *s)
{
	struct swarm_state state = {0};
	struct err e = ERR_INIT;
	int rc = swarm_state_load(s->dir, &s->state.wrap, &state, &e);

	if (rc < 0 && rc != -ENOENT)
		swarm_state_salvage(s->dir, &state);
	if (rc != -ENOENT)
		swarm_wrap_copy(&state.wrap, &s->state.wrap);
	swarm_state_done(&s->state);
	s->state = state;
	if (rc == -ENOENT) { /* the daemon may have crashed while leaving */
		s->phase = SWARM_INACTIVE;
		swarm_networks_forget(s);
		return;
	}
	if (swarm_lock_enter(s))
		return;
	if (rc < 0)
		damage_note(s, &e);
	swarm_role_start(s); /* a failure does not affect the engine */
}

struct swarm *swarm_open(const struct swarm_config *config)
{
	struct swarm *s = xcalloc(1, sizeof *s);

	s->config = *config;
	s->dir = xasprintf("%s/swarm", config->data_root);
	if (gethostname(s->hostname, sizeof s->hostname - 1) < 0)
		s->hostname[0] = '\0';
	world_uv_init(&s->world, config->loop);
	swarm_cert_init(s);
	swarm_role_init(s);
	s->disk_retry.fire = disk_retry_fire;
	swarm_follow_init(s);
	swarm_call_init(s);
	s->api = (struct api_swarm){.arg = s,
				    .status = swarm_status_get,
				    .manager = api_manager_of,
				    .active = api_active,
				    .init = swarm_init_begin,
				    .join = swarm_join_begin,
				    .leave = swarm_leave_begin,
				    .recover = swarm_recover_begin,
				    .restore = swarm_restore_begin,
				    .unlock = swarm_unlock};
	s->started_ns = world_wall_ns(&s->world);
	swarm_resume(s);
	return s;
}

void swarm_closed(struct swarm *s)
{
	void (*done)(void *arg) = s->closed;
	void *arg = s->closed_arg;

	s->ended = true;
	if (s->reads > 0)
		return;
	/*
	 * Leak the runner: the worker's last operations may still call it before the process exits.
	 */
	swarm_state_done(&s->state);
	free(s->dir);
	free(s->peers);
	free(s);
	if (done)
		done(arg);
}

void swarm_close(struct swarm *s, void (*done)(void *arg), void *arg)
{
	struct err e = ERR_INIT;

	s->closed = done;
	s->closed_arg = arg;
	(void)err_set(&e, -ECANCELED, "the daemon is shutting down");
	world_timer_stop(&s->world, &s->ready);
	swarm_complete(s, -ECANCELED, &e);
	swarm_leave_cancel(s, &e);
	swarm_join_stop(s);
	if (!s->changing && !s->stopping) /* otherwise the stop in progress calls swarm_closed() */
		swarm_stop(s, swarm_closed);
}
