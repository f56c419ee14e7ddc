/*
 * The shims of the containers that mount volumes, and the engine's records of those containers.
 *
 * The real freezes and leases (agent/container/container_writers.h) work on the records. A shim
 * outlives the daemon. It freezes its container for a limited time, and kills it at its deadline.
 */
#include <utlist.h>

#include "agent/container/container_writers.h"
#include "agent/container/state/container_op.h"
#include "agent/volume/volume_claims.h"
#include "agent/worker/task_container.h"
#include "base/clock_boot.h"
#include "base/str.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/shim/shim_proto.h"
#include "sim/operator/backups.h"

#define LATENCY_US (2 * SIM_MS)

struct shim_request {
	struct shim_request *prev, *next;
	uint16_t type;
	uint64_t value;
	link_response_cb done; /* NULL once the link has ended */
	void *arg;
};

/* A daemon's record of one run of a container. It is also the link to the shim. */
struct record {
	struct container c;
	struct container_live live;
	struct container_entry entry;
	struct op restore, stop;
	struct sim_shim *shim;
	struct shim_request *requests; /* which are answered in order */
	struct record *next;
};

struct sim_shim {
	struct sim_shim *next;
	struct sim_container *c; /* NULL once it has exited */
	uint64_t thaw_at;
	struct sim_event *kill; /* at its lease's deadline */
	struct record *record;  /* NULL while the daemon is down */
};

static struct sim_shim *shims;        /* of running containers */
static struct record *records[HOSTS]; /* that the engines have */

static struct sim_shim *shim_of(const struct sim_container *c)
{
	struct sim_shim *s = shims;

	while (s && s->c != c)
		s = s->next;
	return s;
}

static bool shim_is_frozen(const struct sim_shim *s)
{
	return s && s->c && s->record && history.sim.now < s->thaw_at;
}

bool container_is_frozen(const struct sim_container *c)
{
	return shim_is_frozen(shim_of(c));
}

/* ---- Requests ---- */

static void shim_on_deadline(void *arg)
{
	struct sim_shim *s = arg;

	s->kill = NULL;
	trace("    the lease of %s has expired", container_name(s->c));
	container_exit(s->c, 137);
}

static void shim_deadline_set(struct sim_shim *s, uint64_t deadline_ms)
{
	uint64_t now_ms = clock_boot_ms();

	if (s->kill)
		sim_cancel(&history.sim, TAKE_PTR(s->kill));
	if (deadline_ms != UINT64_MAX)
		s->kill = sim_after(&history.sim, (MAX_OF(deadline_ms, now_ms) - now_ms) * SIM_MS,
				    NULL, shim_on_deadline, NULL, s);
}

static void request_end(struct record *r, int status)
{
	auto_free struct shim_request *q = r->requests;

	DL_DELETE(r->requests, q);
	if (q->done)
		q->done(q->arg, status, 0, &(struct err){.code = status});
}

static void request_handle(void *arg)
{
	struct record *r = arg;
	const struct shim_request *q = r->requests;

	if (!q)
		return;
	if (q->type == SHIM_FREEZE)
		r->shim->thaw_at = history.sim.now + q->value * SIM_MS;
	else
		shim_deadline_set(r->shim, q->value);
	request_end(r, 0);
}

WRAP(link_request);
void wrap_link_request(struct link *l, uint16_t type, const uint32_t *v, size_t n,
		       link_response_cb done, void *arg)
{
	struct record *r = (struct record *)l;
	struct shim_request *q = xmalloc(sizeof *q);

	*q = (struct shim_request){.type = type,
				   .value = v[0] | (n > 1 ? (uint64_t)v[1] << 32 : 0),
				   .done = done,
				   .arg = arg};
	DL_APPEND(r->requests, q);
	(void)host_after(engine_host(r->live.engine),
			 random_in(1, chance(2) ? 100 * LATENCY_US : LATENCY_US), request_handle,
			 r);
}

/* ---- Records ---- */

static struct record *record_find(const struct host *h, const char *id)
{
	struct record *r = records[h->node.place];

	while (r && !str_same(r->c.id, id))
		r = r->next;
	return r;
}

WRAP(container_by_id);
struct container *wrap_container_by_id(struct engine *engine, const char *id)
{
	struct record *r = record_find(engine_host(engine), id);

	return r ? &r->c : verifier_record(engine_host(engine), id);
}

/* A record's cgroup is its ID. */
STUB(cgroup_frozen_at, bool, (const char *root, const char *path),
     shim_is_frozen(record_find(host_running(), path)->shim));
/* A delayed operation of containers.c polls instead. */
STUB(ops_resume, void, (struct container_live * l), 0);

static struct record *record_new(struct sim_shim *s)
{
	static unsigned count;
	struct record *r = xcalloc(1, sizeof *r);

	r->shim = s;
	r->c.id = xasprintf("%u", ++count);
	r->c.name = xasprintf("%s.%u.%s", s->c->service, (unsigned)s->c->slot, s->c->task);
	r->c.task = xstrdup(s->c->task);
	r->c.live = &r->live;
	strmap_set(&r->c.config.labels, LABEL_SERVICE_ID, s->c->service_id);
	strmap_set(&r->c.config.labels, LABEL_TASK_NAME, r->c.name);
	for (enum volume_index v = 0; v < VOLUMES; v++)
		if (s->c->mounts & 1u << v)
			*LIST_ADD(&r->c.mounts) =
				(struct container_mount){.type = xstrdup("volume"),
							 .name = xstrdup(volume_names[v]),
							 .rw = !s->c->read_only};
	r->live = (struct container_live){
		.engine = site_of(s->c->host)->engine, .c = &r->c, .group = r->c.id, .pidfd = -1};
	r->entry.c = &r->c;
	return r;
}

static void record_free(struct record *r)
{
	multimap_remove(&r->entry.links);
	table_done(&container_table, &r->c);
	free(r);
}

/* Adds the record to the engine, and drops those of exited containers that no freeze needs. */
static void record_add(struct record *r, enum container_phase phase)
{
	struct record **list = &records[r->shim->c->host->node.place];
	struct record *old, *next;

	LL_FOREACH_SAFE(*list, old, next)
	{
		if (old->shim->c || old->live.freeze)
			continue;
		LL_DELETE(*list, old);
		multimap_remove(&old->entry.links); /* an event may still refer to the record */
	}
	LL_APPEND(*list, r);
	r->shim->record = r;
	r->c.phase = phase;
	r->c.status = CONTAINER_RUNNING;
	LIST_EACH (m, &r->c.mounts)
		multimap_add(&r->live.engine->by_volume, m->name, &r->entry, &r->entry.links);
}

static void record_connect(void *arg)
{
	struct record *r = arg;

	if (!r->shim->c)
		return;
	r->c.phase = PHASE_RUNNING;
	r->live.link = (struct link *)r;
	r->live.ops = NULL;
}

void shims_restore(struct host *h)
{
	for (struct sim_shim *s = shims; s; s = s->next) {
		if (s->c->host != h)
			continue;
		record_add(record_new(s), PHASE_RESTORING);
		s->record->live.ops = &s->record->restore;
		(void)host_after(h, random_in(1, 50 * SIM_MS), record_connect, s->record);
	}
}

void shims_disconnect(const struct host *h)
{
	records[h->node.place] = NULL;
	for (struct sim_shim *s = shims; s; s = s->next) {
		if (s->c->host != h)
			continue;
		s->record = NULL;
		s->thaw_at = 0;
	}
}

bool host_is_leased(const struct host *h)
{
	const struct engine *engine = site_of(h)->engine;

	for (const struct sim_shim *s = shims; s; s = s->next)
		if (s->c->host == h && s->kill)
			return true;
	return engine && engine->gates && engine->gates->leases;
}

/* ---- Starting and stopping ---- */

static int start_check(const struct record *r, struct err *e)
{
	struct engine *engine = r->live.engine;
	int rc = engine_writers_may_start(engine, &r->c, e);

	if (rc == 0 && container_is_held(&r->live))
		return SHIM_DELAYED;
	LIST_EACH (m, &r->c.mounts)
		rc = rc < 0 ? rc : volume_claims_check_mount(engine->volumes, m->name, m->rw, e);
	return rc;
}

int shim_launch(struct sim_container *c, struct err *e)
{
	struct sim_shim *s;
	struct record *r;
	int rc;

	if (!history.protects || !c->mounts)
		return 0;
	s = xcalloc(1, sizeof *s);
	s->c = c;
	r = record_new(s);
	rc = start_check(r, e);
	if (rc != 0) {
		record_free(r);
		free(s);
		return rc;
	}
	LL_APPEND(shims, s);
	record_add(r, PHASE_RUNNING);
	record_connect(r);
	if (container_lease_send(&r->live, NULL, NULL)) /* the command waits for that */
		request_handle(r);
	return 0;
}

bool shim_stop_begin(const struct sim_container *c)
{
	const struct sim_shim *s = shim_of(c);

	if (!s || (s->record->live.ops == &s->record->stop && !s->record->stop.delayed))
		return true;
	if (s->record->c.phase == PHASE_RESTORING || container_is_held(&s->record->live))
		return false;
	s->record->stop.delayed = false;
	s->record->live.ops = &s->record->stop;
	return true;
}

void shims_shutdown(void *host)
{
	struct host *h = host;

	volume_gates_of(site_of(h)->engine)->host_stopping = true;
	for (struct sim_container *c = h->containers; c; c = c->next)
		if (c->running && shim_stop_begin(c))
			container_signal(c);
	verifiers_stop(h);
	(void)host_after(h, SHIM_RETRY_US, shims_shutdown, h);
}

STUB(container_save, void, (struct container_live * l), 0);

void shim_exit(const struct sim_container *c)
{
	struct sim_shim *s = shim_of(c);
	struct record *r = s ? s->record : NULL;

	if (!s)
		return;
	LL_DELETE(shims, s);
	shim_deadline_set(s, UINT64_MAX);
	s->c = NULL;
	if (!r)
		return;
	r->c.phase = PHASE_STOPPED;
	r->c.status = CONTAINER_EXITED;
	r->live.link = NULL;
	r->live.ops = NULL;
	while (r->requests)
		request_end(r, -ECONNRESET);
}
