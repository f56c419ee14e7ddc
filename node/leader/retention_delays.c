/*
 * The leader begins and counts down the delays of retentions (manager/rules/service_protection.h).
 *
 * When a service gets backups from someone other than an admin, only the repository shows whether
 * it has snapshots from before, so the leader lists them. It counts the hours of a delay on its
 * monotonic clock, so neither a wrong date nor a new leader can shorten one.
 */
#include "node/leader/retention_delays.h"

#include "agent/engine/engine_restic.h"
#include "base/limits/swarm/repository.h"
#include "base/log.h"
#include "base/str.h"
#include "base/timers.h"
#include "manager/member/member.h"
#include "manager/rules/service_protection.h"
#include "manager/rules/slot_volumes.h"
#include "model/swarm/restic_snapshot.h"

#define POLL_MS 250 /* after a change of the store */
#define HOUR_MS 3600000

struct retention_delays {
	struct manager *manager; /* NULL if the duty was stopped while restic was running */
	struct engine *engine;
	struct store_watch watch;
	struct world_timer poll, hour;
	bool polling, counting; /* those timers are running */
	struct manager_call *counted;

	/* The search for one service's snapshots. */
	char *service, *repository; /* their IDs */
	uint64_t spec_version;
	struct restic *restic;
	struct manager_call *found;
	uint64_t retry_ms; /* after a failure, no search starts before this monotonic time */
};

static void retention_release(struct retention_delays *r)
{
	free(r->service);
	free(r->repository);
	free(r);
}

static void poll_arm(struct retention_delays *r, uint64_t delay_ms)
{
	r->polling = true;
	world_timer_start(manager_world(r->manager), &r->poll, delay_ms);
}

/* ---- Searching for earlier snapshots ---- */

/* Postpones all searches. They resume with a change of the store, such as the next backup. */
static void search_fail(struct retention_delays *r, const struct err *e)
{
	log_warn("cannot list the earlier snapshots of service %s: %s; none is removed until "
		 "that succeeds",
		 r->service, err_text(e));
	r->retry_ms = world_mono_ms(manager_world(r->manager)) +
		      (uint64_t)LIMIT_MAINTENANCE_RETRY_S * 1000;
}

static void search_recorded(void *arg, int status, const struct control_answer *answer,
			    const struct err *e)
{
	struct retention_delays *r = arg;

	r->found = NULL;
	if (status < 0 && status != -ESTALE)
		search_fail(r, e);
	else
		poll_arm(r, 0);
}

static void search_done(void *arg, int status, struct buf *output, const struct err *e)
{
	struct retention_delays *r = arg;
	struct control_request request = {
		.op = CONTROL_RETENTION_FOUND, .id = r->service, .version = r->spec_version};
	const struct swarm_repository *now;
	struct restic_snapshots list = {0};
	struct err why = *e;

	r->restic = NULL;
	if (!r->manager) {
		retention_release(r);
		return;
	}
	now = store_repository(manager_store(r->manager));
	if (!now || !str_same(now->repository.id, r->repository)) {
		poll_arm(r, 0);
		return;
	}
	if (status == 0 || status == -EUCLEAN) {
		int rc = restic_snapshots_parse(buf_text(output), output->len, &list,
						status == 0 ? &why : NULL);

		/* An incomplete listing can prove that there are snapshots, but not the opposite.
		 */
		status = list.n ? 0 : status < 0 ? status : rc;
	}
	request.force = list.n > 0;
	restic_snapshots_done(&list);
	if (status < 0) {
		search_fail(r, &why);
		return;
	}
	r->found = manager_control(r->manager, &request, search_recorded, r);
}

static void search_start(struct retention_delays *r, const struct service *svc)
{
	const struct store *s = manager_store(r->manager);
	auto_free char *host = xasprintf("--host=%s", store_cluster(s)->o.id);
	auto_free char *tag = xasprintf("--tag=" RESTIC_TAG_SERVICE "%s", svc->spec.name);
	const char *args[] = {"snapshots", "--json", "--latest=1", host, tag, NULL};
	const struct restic_command command = {.repository = &store_repository(s)->repository,
					       .args = args,
					       .read_only = true,
					       .output_max = LIMIT_REPOSITORY_LIST,
					       .done = search_done,
					       .arg = r};

	str_set(&r->service, svc->o.id);
	str_set(&r->repository, command.repository->id);
	r->spec_version = svc->spec_version;
	r->restic = engine_restic_run(r->engine, &command);
}

/* ---- Counting ---- */

static bool repository_exists(struct retention_delays *r)
{
	return store_count(manager_store(r->manager), KIND_REPOSITORY);
}

/* Schedules a poll. Without a repository, it discards the hour that is being counted. */
static void retention_wake(struct retention_delays *r)
{
	if (r->counting && !repository_exists(r)) {
		r->counting = false;
		world_timer_stop(manager_world(r->manager), &r->hour);
	}
	if (!r->polling && repository_exists(r))
		poll_arm(r, (uint64_t)MIN_OF(POLL_MS, timer_ms(TIMER_RETENTION_HOUR, HOUR_MS)));
}

/* An hour that could not be recorded is not counted. */
static void hour_recorded(void *arg, int status, const struct control_answer *answer,
			  const struct err *e)
{
	struct retention_delays *r = arg;

	r->counted = NULL;
	retention_wake(r);
}

static void hour_fire(struct world_timer *t)
{
	struct retention_delays *r = container_of(t, struct retention_delays, hour);

	r->counting = false;
	if (repository_exists(r))
		r->counted = manager_control(
			r->manager, &(struct control_request){.op = CONTROL_RETENTION_HOUR},
			hour_recorded, r);
}

static void poll_fire(struct world_timer *t)
{
	struct retention_delays *r = container_of(t, struct retention_delays, poll);
	const struct service *svc;
	struct store_search w;

	r->polling = false;
	if (!repository_exists(r))
		return;
	for (retention_delayed_start(&w, manager_store(r->manager));
	     (svc = retention_delayed_next(&w));) {
		if (!svc->retention_delay->hours) {
			if (!r->restic && !r->found &&
			    world_mono_ms(manager_world(r->manager)) >= r->retry_ms)
				search_start(r, svc);
		} else if (!r->counting && !r->counted) {
			r->counting = true;
			world_timer_start(manager_world(r->manager), &r->hour,
					  (uint64_t)timer_ms(TIMER_RETENTION_HOUR, HOUR_MS));
		}
	}
}

static void retention_on_applied(void *arg, uint64_t version, bool swapped)
{
	retention_wake(arg);
}

struct retention_delays *retention_delays_start(struct manager *m, struct engine *engine)
{
	struct retention_delays *r = xcalloc(1, sizeof *r);

	*r = (struct retention_delays){.manager = m,
				       .engine = engine,
				       .watch = {.applied = retention_on_applied, .arg = r},
				       .poll.fire = poll_fire,
				       .hour.fire = hour_fire};
	store_watch_add(manager_store(m), &r->watch);
	retention_wake(r);
	return r;
}

/* The next leader counts the current hour again from its beginning. */
void retention_delays_stop(struct retention_delays *r)
{
	store_watch_remove(manager_store(r->manager), &r->watch);
	manager_cancel(r->found);
	manager_cancel(r->counted);
	world_timer_stop(manager_world(r->manager), &r->poll);
	world_timer_stop(manager_world(r->manager), &r->hour);
	r->manager = NULL;
	if (r->restic)
		engine_restic_cancel(r->restic);
	else
		retention_release(r);
}
