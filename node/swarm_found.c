/*
 * Founding a single-manager swarm on existing state.
 *
 * The state comes from this manager's Raft log (recovery) or from a backup (restore). The new log
 * is written completely, next to the old one, before anything else on the node changes.
 */
#include <string.h>

#include "base/clock.h"
#include "base/id.h"
#include "base/limits/swarm/raft.h"
#include "base/log.h"
#include "base/mem.h"
#include "manager/ca/certify.h"
#include "manager/raft/raft_genesis.h"
#include "manager/revive.h"
#include "node/swarm_impl.h"

#define LEAD_MS 30000 /* a sole manager elects itself at once unless its disk is full */

struct founding {
	struct swarm *swarm;
	struct swarm_founding what;
	char generation[ID_CLUSTER_LEN + 1];
	char cluster[ID_CLUSTER_LEN + 1];
	int64_t now_ns;
	struct buf bytes;
	struct raft_disk *disk;
	struct seal_key *key;
	struct world_work work;
	struct world_timer deadline;
	struct err err;
	void (*done)(void *arg, const struct err *e);
	void *arg;
};

static void founding_end(struct founding *f)
{
	void (*done)(void *arg, const struct err *e) = f->done;
	struct err e = f->err;
	void *arg = f->arg;

	world_timer_stop(&f->swarm->world, &f->deadline);
	if (f->what.store)
		store_free(f->what.store);
	swarm_state_done(&f->what.state);
	buf_burn(&f->bytes);
	free(f);
	done(arg, &e);
}

/* ---- On the thread pool: build the new state and this node's identity ---- */

/*
 * If the state has the CA's key, this works even if all old certificates have expired. Otherwise a
 * manager keeps its certificate, and renews it through the external CA.
 */
static int identity_renew(struct swarm_state *state, const struct cluster *cluster, int64_t now_ns,
			  struct err *e)
{
	struct err why = ERR_INIT;
	int rc = swarm_identity_issue(state, cluster, now_ns, &why);

	if (rc == 0 || (rc == -ENOKEY && state->key && state->cert && state->roots))
		return 0;
	*e = why;
	return rc;
}

static void found_run(struct world_work *work)
{
	struct founding *f = container_of(work, struct founding, work);
	struct swarm_state *state = &f->what.state;
	const struct swarm_preflight *found = f->what.preflight;
	struct revive_self self = {.node = state->node,
				   .raft_id = state->raft_id,
				   .addr = state->advertise_addr,
				   .data_addr = state->data_addr,
				   .generation = f->generation,
				   .cluster = f->what.separate ? f->cluster : NULL,
				   .availability = f->what.availability,
				   .now_ns = f->now_ns,
				   .base = f->what.base,
				   .number = found->report->generation.number,
				   .takeover = found->report->generation.takeover,
				   .running = &found->running,
				   .present = &found->present};
	const struct cluster *cluster;
	int rc = revive_renew(f->what.store, &self, &f->err);

	if (rc < 0)
		return;
	cluster = store_cluster(f->what.store);
	if (identity_renew(state, cluster, f->now_ns, &f->err) < 0)
		return;
	state->role = ROLE_MANAGER;
	state->data_port = cluster->data_port ? cluster->data_port : DATA_PORT;
	table_done(&generation_table, &state->generation);
	table_copy(&generation_table, &state->generation, &cluster->generation);
	f->bytes = BUF_SECRET(LIMIT_SNAPSHOT);
	if (revive_encode(f->what.store, &f->bytes) < 0)
		(void)err_set(&f->err, -EMSGSIZE, "the swarm's state is too large");
	store_free(TAKE_PTR(f->what.store)); /* slow, so do it off the event loop */
}

/* ---- Switching to the new log and starting the manager ---- */

static void found_completed(void *arg, int status, const char *node, const struct err *e)
{
	struct founding *f = arg;

	(void)node;
	f->swarm->until_leads = false;
	if (status < 0)
		f->err = *e;
	founding_end(f);
}

static void deadline_fire(struct world_timer *t)
{
	struct founding *f = container_of(t, struct founding, deadline);
	struct err e = ERR_INIT;

	(void)err_set(&e, -ETIMEDOUT,
		      "the swarm was recovered, but this manager is not the leader yet; check the "
		      "daemon's log and the free disk space");
	swarm_complete(f->swarm, e.code, &e);
}

/*
 * Waits for leadership. From here on the daemon can shut down normally, which calls
 * found_completed().
 */
static void lead_await(struct founding *f)
{
	struct swarm *s = f->swarm;

	s->changing = false;
	s->done = found_completed;
	s->done_arg = f;
	f->deadline.fire = deadline_fire;
	if (s->manager && !manager_is_leading(s->manager)) {
		s->until_leads = true;
		world_timer_start(&s->world, &f->deadline, LEAD_MS);
		return;
	}
	swarm_complete(s, s->manager ? 0 : s->error.code, &s->error);
}

static int state_switch(struct founding *f, struct err *e)
{
	struct swarm *s = f->swarm;
	int rc;

	f->what.state.host = swarm_host_id_read(s->dir).host;
	/* The new manager takes the unlock key of its state, whatever version that has. */
	f->what.state.unlock_version = 0;
	swarm_wrap_copy(&f->what.state.wrap, &s->state.wrap);
	rc = swarm_state_store(s->dir, &f->what.state, e);
	if (rc < 0)
		return rc;
	s->damage = ERR_INIT;
	s->dir_maybe_clone = false;
	s->rival = (struct swarm_rival){0};
	swarm_state_done(&s->state);
	s->state = f->what.state;
	f->what.state = (struct swarm_state){0};
	return 0;
}

static void log_written(void *arg, int status, const struct err *e)
{
	struct founding *f = arg;
	struct swarm *s = f->swarm;

	raft_disk_free(TAKE_PTR(f->disk));
	seal_key_unref(TAKE_PTR(f->key));
	if (status < 0)
		f->err = *e;
	else if (s->closed)
		(void)err_set(&f->err, -ECANCELED,
			      "the daemon is shutting down; nothing was changed");
	if (f->err.code || state_switch(f, &f->err) < 0) {
		founding_end(f);
		return;
	}
	s->error = ERR_INIT;
	if (swarm_start(s, &f->err) < 0)
		founding_end(f);
	else
		lead_await(f);
}

static int found_log_write(struct founding *f, struct err *e)
{
	struct swarm *s = f->swarm;
	struct raft_genesis_config config = {.id = f->what.state.raft_id,
					     .node = f->what.state.node,
					     .index = f->what.index,
					     .term = f->what.term,
					     .state = &f->bytes};
	auto_free char *dir = NULL;
	int rc = swarm_log_prepare(s->dir, &dir, e);

	if (rc == 0)
		rc = swarm_seal_key(s, &f->key, e);
	if (rc == 0)
		rc = raft_disk_new(&f->disk, s->config.loop, dir, f->key, e);
	if (rc == 0)
		raft_genesis(raft_disk_io(f->disk), &config, log_written, f);
	return rc;
}

static void found_ran(struct world_work *work)
{
	struct founding *f = container_of(work, struct founding, work);

	if (f->swarm->closed && !f->err.code)
		(void)err_set(&f->err, -ECANCELED,
			      "the daemon is shutting down; nothing was changed");
	if (!f->err.code && found_log_write(f, &f->err) == 0)
		return;
	seal_key_unref(TAKE_PTR(f->key));
	founding_end(f);
}

/* Records this node as the only manager. */
static void found_self_remember(struct swarm_state *state)
{
	const struct session_manager self = {.node = state->node, .addr = state->advertise_addr};

	swarm_state_managers_set(state, &self, 1, 0);
}

void swarm_found(struct swarm *s, struct swarm_founding *what,
		 void (*done)(void *arg, const struct err *e), void *arg)
{
	struct founding *f = xcalloc(1, sizeof *f);

	f->swarm = s;
	f->what = *what;
	*what = (struct swarm_founding){0};
	f->what.state.raft_id = certify_raft_id(&s->world);
	found_self_remember(&f->what.state);
	id_cluster(f->generation);
	id_cluster(f->cluster);
	f->now_ns = world_wall_ns(&s->world);
	f->done = done;
	f->arg = arg;
	f->work = (struct world_work){.run = found_run, .done = found_ran};
	world_work(&s->world, &f->work);
}
