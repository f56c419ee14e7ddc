/*
 * Stand-ins for the mover's actions, which carry out orders on numbered contents (data.h).
 *
 * Each is a function that is called again until it ends its errand. It returns the time until its
 * next call. The daemon can die between any two calls.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "agent/mover/actions.h"
#include "base/limits/swarm/volumes.h"
#include "base/str.h"
#include "sim/operator/data.h"

#define ENDED 0
#define POLL_US (500 * SIM_MS)
#define IDLE_US (3600 * SECOND)
#define PEER_WAIT_US (20 * SECOND)
#define LAPSE_US ((LIMIT_WRITER_LEASE_MS + LIMIT_WRITER_MARGIN_MS) * SIM_MS)

struct action {
	struct action *next;
	struct errand *x;
	struct host *host;
	struct site *site;
	struct sim_event *event;
	uint64_t since; /* its start, or the latest grant */
	bool working;   /* it has begun to copy, or to grant */
	struct copy read;
};

static const char *const names[ORDER_ACTION_MAX] = {
	"",      "prepare", "receive", "send live", "send final", "replicate",  "back up",
	"fetch", "install", "retire",  "discard",   "hold lease", "grant lease"};

static uint64_t action_end(struct action *a, const char *error)
{
	struct err e = ERR_INIT;

	if (a->x->phase == ERRAND_ACTIVE)
		trace("    %s: %s %s", a->host->node.name, names[a->x->order.action],
		      error ? error : "has succeeded");
	LL_DELETE(a->site->actions, a);
	errand_end(a->x, error ? err_set(&e, -EIO, "%s", error) : 0, &e);
	free(a);
	return ENDED;
}

static void action_set(struct action *a, enum volume_outcome outcome, const char *error)
{
	struct err e = ERR_INIT;

	if (error)
		(void)err_set(&e, -EIO, "%s", error);
	errand_set(a->x, outcome, &e);
}

static bool action_fails(struct action *a)
{
	if (a->site->failing != a->x->order.action)
		return a->site->disk_full;
	a->site->failing = 0;
	return true;
}

static struct copy *copy_get(struct site *site, const char *name)
{
	LIST_EACH (c, &site->copies)
		if (str_same(c->name, name))
			return c;
	*LIST_ADD(&site->copies) = (struct copy){.name = xstrdup(name)};
	return &site->copies.v[site->copies.n - 1];
}

static void copy_remove(struct site *site, struct copy *c)
{
	free(c->name);
	*c = site->copies.v[--site->copies.n];
}

static unsigned order_volumes(const struct action *a)
{
	return volumes_named(&a->x->order.volumes);
}

static bool volumes_exist(const struct action *a)
{
	return !(order_volumes(a) & ~host_volumes(a->host));
}

/* Replaces the order's volumes with the copy, or removes them if that is NULL. */
static void volumes_set(const struct action *a, const struct copy *c)
{
	EACH_VOLUME (v, order_volumes(a))
		a->host->volumes[v] = (struct sim_volume){c != NULL, c ? c->data[v] : 0};
	host_describe_later(a->host);
}

/* Returns the peer's action that would accept a stream, as engine_mover_accept() finds it. */
static struct action *peer_find(const struct action *a, enum volume_action action, const char *id)
{
	const struct host *peer = host_find(a->x->order.peer);

	if (!peer || !peer->worker || a->site->unreachable || site_of(peer)->unreachable)
		return NULL;
	for (struct action *other = site_of(peer)->actions; other; other = other->next)
		if (other->x->order.action == action && str_same(other->x->order.id, id) &&
		    str_same(other->x->order.peer, a->host->id))
			return other;
	return NULL;
}

/* ---- Copying ---- */

static uint64_t prepare_step(struct action *a)
{
	const struct template *t = a->x->order.image;
	bool missing = t && release_of(&t->spec)->behaviour == HAS_NO_IMAGE;

	action_set(a, missing ? ORDER_FAILED : ORDER_SUCCEEDED, missing ? "no such image" : NULL);
	return IDLE_US;
}

static uint64_t receive_step(struct action *a)
{
	a->x->result.stamp = copy_get(a->site, a->x->order.copy)->stamp;
	action_set(a, ORDER_SUCCEEDED, NULL);
	errand_report(a->x);
	return IDLE_US;
}

/* Begins to read the volume. Returns the time that copying it takes. */
static uint64_t volume_read(struct action *a, uint64_t us)
{
	a->working = true;
	a->read = (struct copy){.stamp = wall_ns()};
	EACH_VOLUME (v, order_volumes(a))
		a->read.data[v] = a->host->volumes[v].data;
	return random_in(1, us);
}

/* Ends a transfer, and completes the peer's copy unless it is a live one. Returns the error. */
static const char *transfer_end(struct action *a)
{
	struct action *peer = peer_find(a, ORDER_RECEIVE, a->x->order.copy);
	struct copy *c = peer ? copy_get(peer->site, a->x->order.copy) : NULL;

	a->working = false;
	if (!peer || action_fails(a) || action_fails(peer))
		return "the transfer was interrupted";
	if (a->x->order.action == ORDER_SEND_LIVE)
		return NULL;
	if (c->stamp)
		check_copy_update(peer->host, c, a->read.data[VOLUME_DATA]);
	memcpy(c->data, a->read.data, sizeof c->data);
	c->stamp = a->read.stamp;
	(void)receive_step(peer);
	return NULL;
}

static uint64_t send_step(struct action *a)
{
	bool live = a->x->order.action == ORDER_SEND_LIVE;

	if (a->working)
		return action_end(a, transfer_end(a));
	if (!volumes_exist(a) || (!live && volumes_are_used(a->host, order_volumes(a))))
		return action_end(a, "the volume is missing or in use");
	if (peer_find(a, ORDER_RECEIVE, a->x->order.copy))
		return volume_read(a, live ? 12 * SECOND : 4 * SECOND);
	return history.sim.now < a->since + PEER_WAIT_US ? POLL_US
							 : action_end(a, "the peer is unreachable");
}

static uint64_t replicate_step(struct action *a)
{
	const char *error;

	if (!a->working && volumes_exist(a))
		return volume_read(a, 2 * SECOND);
	error = a->working ? transfer_end(a) : "the volume is missing";
	action_set(a, error ? ORDER_FAILED : ORDER_SUCCEEDED, error);
	return a->x->order.interval_ms * SIM_MS;
}

static uint64_t backup_step(struct action *a)
{
	if (!volumes_exist(a) || !errand_context(a->x)->repository)
		return action_end(a, "the volume or the repository is missing");
	if (!a->working)
		return volume_read(a, 8 * SECOND);
	if (action_fails(a))
		return action_end(a, "the upload has failed");
	a->x->result.snapshot = snapshot_id(a->read.data);
	return action_end(a, NULL);
}

static uint64_t fetch_step(struct action *a)
{
	struct copy *c = copy_get(a->site, a->x->order.copy);

	if (!a->working)
		return volume_read(a, 8 * SECOND);
	if (action_fails(a) || !errand_context(a->x)->repository)
		return action_end(a, "the download has failed");
	EACH_VOLUME (v, order_volumes(a))
		c->data[v] = snapshot_contents(a->x->order.snapshot, v);
	c->stamp = wall_ns();
	return action_end(a, NULL);
}

/* ---- Installing and removing ---- */

static uint64_t install_step(struct action *a)
{
	struct copy *c = copy_get(a->site, a->x->order.copy);

	if (c->installed)
		return action_end(a, NULL);
	if (a->x->order.lease && history.sim.now < a->site->granted_at + LAPSE_US)
		return POLL_US;
	if (!c->stamp || volumes_are_used(a->host, order_volumes(a)) || action_fails(a))
		return action_end(a, "the copy cannot be installed");
	trace("    %s installs write %u", a->host->node.name, c->data[VOLUME_DATA]);
	volumes_set(a, c);
	c->installed = true;
	return random_in(1, 3 * SECOND);
}

static uint64_t retire_step(struct action *a)
{
	if (volumes_are_used(a->host, order_volumes(a)))
		return POLL_US;
	if (action_fails(a))
		return action_end(a, "the volume cannot be renamed");
	if (!a->x->order.copy || copy_get(a->site, a->x->order.copy)->installed)
		volumes_set(a, NULL);
	return action_end(a, NULL);
}

static uint64_t discard_step(struct action *a)
{
	struct copy *c = copy_get(a->site, a->x->order.copy);

	if (c->stamp)
		check_copy_discard(a->host, c);
	copy_remove(a->site, c);
	return action_end(a, NULL);
}

/* A standby copy would become a volume that only the operator uses, so none is lost here. */
void __wrap_copies_sweep(struct engine *engine, const char *dir, const struct strs *keep);
void __wrap_copies_sweep(struct engine *engine, const char *dir, const struct strs *keep)
{
	struct site *site = site_of(engine_host(engine));

	for (size_t i = site->copies.n; i-- > 0;)
		if (!strs_has(keep, site->copies.v[i].name))
			copy_remove(site, &site->copies.v[i]);
}

/* ---- The lease ---- */

bool lease_permits(const struct host *h)
{
	return !site_of(h)->leased || history.sim.now < site_of(h)->lease_until;
}

/* The shim does this, so it needs no daemon. */
static void lease_expire(void *arg)
{
	struct host *h = arg;

	for (struct sim_container *c = h->containers; c && !lease_permits(h); c = c->next)
		if (c->running && c->mounts)
			container_exit(c, 137);
}

static uint64_t grant_step(struct action *a)
{
	uint64_t due = a->since + (a->working || a->since > a->site->started_at
					   ? LAPSE_US
					   : LIMIT_WRITER_BOOT_MS * SIM_MS);
	bool lapsed = history.sim.now >= due;

	if (lapsed != a->x->result.lapsed)
		errand_report(a->x);
	a->x->result.lapsed = lapsed;
	action_set(a, ORDER_SUCCEEDED, NULL);
	return SECOND;
}

static uint64_t hold_step(struct action *a)
{
	struct action *peer = peer_find(a, ORDER_GRANT_LEASE, a->x->order.id);

	if (peer) {
		peer->working = true;
		a->since = peer->since = peer->site->granted_at = history.sim.now;
		a->site->leased = true;
		a->site->lease_until = history.sim.now + LIMIT_WRITER_LEASE_MS * SIM_MS;
		(void)sim_after(&history.sim, LIMIT_WRITER_LEASE_MS * SIM_MS, NULL, lease_expire,
				NULL, a->host);
		action_set(a, ORDER_SUCCEEDED, NULL);
	} else if (a->site->leased &&
		   history.sim.now > a->since + LIMIT_WRITER_OVERDUE_MS * SIM_MS) {
		action_set(a, ORDER_FAILED, "the standby does not respond");
	}
	return SECOND;
}

/* ---- The table ---- */

static void action_fire(void *arg)
{
	static uint64_t (*const steps[ORDER_ACTION_MAX])(struct action *) = {
		[ORDER_PREPARE] = prepare_step,     [ORDER_RECEIVE] = receive_step,
		[ORDER_SEND_LIVE] = send_step,      [ORDER_SEND_FINAL] = send_step,
		[ORDER_REPLICATE] = replicate_step, [ORDER_BACKUP] = backup_step,
		[ORDER_FETCH] = fetch_step,         [ORDER_INSTALL] = install_step,
		[ORDER_RETIRE] = retire_step,       [ORDER_DISCARD] = discard_step,
		[ORDER_HOLD_LEASE] = hold_step,     [ORDER_GRANT_LEASE] = grant_step};
	struct action *a = arg;
	uint64_t us = steps[a->x->order.action](a);

	if (us != ENDED)
		a->event = host_after(a->host, us, action_fire, a);
}

static void action_start(struct errand *x)
{
	struct action *a = x->state = xcalloc(1, sizeof *a);
	struct host *h = engine_host(x->engine);

	*a = (struct action){.x = x, .host = h, .site = site_of(h), .since = history.sim.now};
	LL_APPEND(a->site->actions, a);
	a->event = host_after(h, random_in(1, 100 * SIM_MS), action_fire, a);
}

static void action_stopped(void *arg)
{
	struct action *a = arg;

	if (a->x->order.action == ORDER_HOLD_LEASE && errand_is_withdrawn(a->x))
		a->site->leased = false;
	(void)action_end(a, "it was stopped");
}

static void action_stop(struct errand *x)
{
	struct action *a = x->state;

	sim_cancel(&history.sim, a->event);
	if (chance(50))
		action_stopped(a);
	else
		(void)host_after(a->host, random_in(1, 300 * SIM_MS), action_stopped, a);
}

const struct errand_action *__wrap_errand_action_of(uint32_t action);
const struct errand_action *__wrap_errand_action_of(uint32_t action)
{
#define ACTION(...)                                                     \
	{                                                               \
		.start = action_start, .stop = action_stop, __VA_ARGS__ \
	}
	static const struct errand_action actions[ORDER_ACTION_MAX] = {
		[ORDER_PREPARE] = ACTION(.standing = true),
		[ORDER_RECEIVE] = ACTION(.standing = true, .resumes = true),
		[ORDER_SEND_LIVE] = ACTION(),
		[ORDER_SEND_FINAL] = ACTION(),
		[ORDER_REPLICATE] = ACTION(.standing = true, .resumes = true),
		[ORDER_BACKUP] = ACTION(),
		[ORDER_FETCH] = ACTION(),
		[ORDER_INSTALL] = ACTION(.durable = true),
		[ORDER_RETIRE] = ACTION(),
		[ORDER_DISCARD] = ACTION(),
		[ORDER_HOLD_LEASE] =
			ACTION(.standing = true, .resumes = true, .durable = true, .lease = true),
		[ORDER_GRANT_LEASE] =
			ACTION(.standing = true, .resumes = true, .durable = true, .lease = true),
	};
#undef ACTION

	return &actions[action];
}
