/*
 * Checks and removes keys of the backup repository. See repository_keys.h.
 */
#include "node/leader/repository_keys.h"

#include "agent/engine/engine_restic.h"
#include "base/limits/swarm/repository.h"
#include "base/log.h"
#include "base/str.h"
#include "manager/member/member.h"
#include "manager/rules/maintenance.h"
#include "manager/rules/repository_keys.h"
#include "model/swarm/restic_snapshot.h"
#include "node/leader/repository_maintenance.h"

#define WAKE_MS 250 /* after a change of the store */
#define RETRY_MS (LIMIT_MAINTENANCE_RETRY_S * UINT64_C(1000))

/* ---- The check ---- */

struct key_check;
typedef void check_step(struct key_check *k, const struct buf *output);

struct key_check {
	struct engine *engine;
	struct repository repository;
	struct repository_keys keys; /* the stored ones, which become the result */
	bool removes;
	bool probes;   /* it takes no lock, and reports nothing but a fault */
	size_t unread; /* the number of user's keys whose files are still to be compared */

	struct restic *restic;
	check_step *next;
	char *damage; /* restic's report of an invalid key file */
	bool omitted; /* the listing lacks a key that restic could not load */
	bool refused; /* the server has refused a removal */

	key_check_done *done; /* NULL once it was cancelled */
	void *arg;
};

/* `error` is NULL after a success. That of a removal stays until the keys are gone. */
static void check_end(struct key_check *k, const char *error)
{
	if (k->probes)
		error = NULL;
	else if (error || !k->keys.superseded.n)
		str_set(&k->keys.error, error);
	k->keys.checked = true;
	if (k->done && (error || k->keys.fault))
		log_error("the keys of the backup repository: %s", error ? error : k->keys.fault);
	if (k->done)
		k->done(k->arg, &k->keys);
	table_done(&repository_table, &k->repository);
	table_done(&repository_keys_table, &k->keys);
	free(k->damage);
	free(k);
}

/* Ends the check with a fault, of which it takes ownership. */
static void check_fault(struct key_check *k, char *fault)
{
	free(k->keys.fault);
	k->keys.fault = fault;
	check_end(k, NULL);
}

static void check_on_error_line(void *arg, const char *line)
{
	struct key_check *k = arg;

	if (restic_line_reports_damaged_key(line))
		str_set(&k->damage, line);
	k->omitted |= str_has_prefix(line, "LoadKey() failed");
	/* restic would repeat the request for minutes, while it holds the exclusive lock. */
	if (restic_line_reports_refused_key(line)) {
		k->refused = true;
		engine_restic_cancel(k->restic);
	}
}

static void check_on_done(void *arg, int status, struct buf *output, const struct err *e)
{
	struct key_check *k = arg;

	if (!k->done)
		check_end(k, NULL);
	else if (k->refused)
		check_end(k, "the server refuses to remove keys, as an append-only one does; its "
			     "owner has to delete them from keys/ in the repository");
	else if (k->damage)
		check_fault(k, xasprintf("a key file is damaged (%.160s)", k->damage));
	else if (status == -EKEYREJECTED)
		check_fault(k, xstrdup("the nodes' key has been removed or damaged"));
	else if (status < 0 || k->omitted)
		check_end(k, status < 0 ? err_text(e) : "restic cannot read all keys");
	else
		k->next(k, output);
}

static void check_run(struct key_check *k, enum restic_op op, const char *id, check_step *next)
{
	k->next = next;
	k->restic = engine_restic_run(k->engine,
				      &(struct restic_command){.repository = &k->repository,
							       .op = op,
							       .id = id,
							       .error_line = check_on_error_line,
							       .done = check_on_done,
							       .arg = k});
}

static void check_advance(struct key_check *k);

static void key_removed(struct key_check *k, const struct buf *output)
{
	struct strs *ids = &k->keys.superseded;

	log_info("removed the superseded key %.8s from the backup repository", ids->v[ids->n - 1]);
	free(ids->v[--ids->n]);
	check_advance(k);
}

/* Compares a key's file with what the first check has read. */
static void key_read(struct key_check *k, const struct buf *output)
{
	struct strmap_entry *key = &k->keys.user.v[--k->unread];
	auto_free char *digest = restic_key_digest(buf_text(output), output->len);

	if (!digest || (str_is_set(key->value) && !str_same(key->value, digest))) {
		check_fault(k, xasprintf("the file of key %.8s is damaged", key->key));
		return;
	}
	str_set(&key->value, digest);
	check_advance(k);
}

/* Replaces an abbreviated ID, which `restic cat key` does not accept, with the full one. */
static void ids_listed(struct key_check *k, const struct buf *output)
{
	auto_free char *id = xstrdup(k->keys.user.v[k->unread - 1].key);
	auto_free char *full = restic_key_id_expand(buf_text(output), id);

	if (!full) {
		check_end(k, "the keys have changed while they were read");
		return;
	}
	strmap_remove(&k->keys.user, id);
	strmap_set(&k->keys.user, full, "");
	k->unread = k->keys.user.n;
	check_advance(k);
}

static void check_advance(struct key_check *k)
{
	const char *unread = k->unread ? k->keys.user.v[k->unread - 1].key : NULL;
	const struct strs *ids = &k->keys.superseded;

	if (unread && !restic_id_is_valid(unread))
		check_run(k, RESTIC_LIST_KEYS, NULL, ids_listed);
	else if (unread)
		check_run(k, RESTIC_CAT_KEY, unread, key_read);
	else if (k->removes && ids->n)
		check_run(k, RESTIC_KEY_REMOVE, ids->v[ids->n - 1], key_removed);
	else
		check_end(k, NULL);
}

static void keys_listed(struct key_check *k, const struct buf *output)
{
	CLEANUP(restic_keys_done) struct restic_keys list = {0};
	struct err e = ERR_INIT;

	if (restic_keys_parse(buf_text(output), output->len, &list, &e) < 0) {
		check_end(k, err_text(&e));
		return;
	}
	repository_keys_review(&k->keys, &list);
	/* A restic that prints full IDs has compared each file with its ID. */
	k->unread = restic_id_is_valid(list.v[0].id) ? 0 : k->keys.user.n;
	if (k->keys.fault)
		check_end(k, NULL);
	else
		check_advance(k);
}

static struct key_check *check_new(struct engine *engine, const struct swarm_repository *r,
				   key_check_done *done, void *arg)
{
	struct key_check *k = xmalloc(sizeof *k);

	*k = (struct key_check){.engine = engine, .done = done, .arg = arg};
	table_copy(&repository_table, &k->repository, &r->repository);
	table_copy(&repository_keys_table, &k->keys, &r->keys);
	return k;
}

struct key_check *key_check_start(struct engine *engine, const struct swarm_repository *r,
				  key_check_done *done, void *arg)
{
	struct key_check *k = check_new(engine, r, done, arg);

	check_run(k, RESTIC_KEY_LIST, NULL, keys_listed);
	return k;
}

static void probe_listed(struct key_check *k, const struct buf *output)
{
	LIST_EACH (key, &k->keys.user) {
		auto_free char *listed = restic_key_id_expand(buf_text(output), key->key);

		if (!listed) {
			check_fault(k,
				    xasprintf("key %.8s has been replaced or removed", key->key));
			return;
		}
	}
	k->unread = k->keys.user.n;
	check_advance(k);
}

struct key_check *key_probe_start(struct engine *engine, const struct swarm_repository *r,
				  key_check_done *done, void *arg)
{
	struct key_check *k = check_new(engine, r, done, arg);

	k->probes = true;
	check_run(k, RESTIC_LIST_KEYS, NULL, probe_listed);
	return k;
}

void key_check_cancel(struct key_check *k)
{
	if (!k)
		return;
	k->done = NULL;
	engine_restic_cancel(k->restic);
}

/* ---- The duty ---- */

struct key_duty {
	struct manager *manager;
	struct engine *engine;
	const struct repository_maintenance *maintenance;
	struct store_watch watch;
	struct world_timer timer;
	bool soon;         /* the timer fires within WAKE_MS */
	uint64_t retry_ms; /* the monotonic time of the next attempt after a failure, or 0 */
	bool unrecorded;   /* the store has refused the latest result */
	int64_t probed;    /* the end of the failed backup that has caused the latest probe */

	struct key_check *check;
	struct swarm_repository before; /* as the check has found it */
	struct manager_call *call;
};

static bool duty_is_needed(const struct swarm_repository *r)
{
	return r && r->keys.checked && (r->keys.superseded.n || r->keys.fault || r->keys.error);
}

/* Returns whether the check's result would still be valid. A new password clears `checked`. */
static bool duty_is_current(const struct key_duty *d, const struct swarm_repository *r)
{
	return r && r->keys.checked &&
	       table_equal(&repository_table, &r->repository, &d->before.repository);
}

static void duty_wake(struct key_duty *d)
{
	if (d->soon || !(d->check || d->retry_ms || store_repository(manager_store(d->manager))))
		return;
	d->soon = true;
	world_timer_start(manager_world(d->manager), &d->timer, WAKE_MS);
}

static void duty_on_recorded(void *arg, int status, const struct control_answer *answer,
			     const struct err *e)
{
	struct key_duty *d = arg;

	d->call = NULL;
	d->unrecorded = status < 0 && status != -ESTALE;
	if (status == -ESTALE)
		d->retry_ms = 0;
	duty_wake(d);
}

/*
 * Records the result only if it is news, because each write restarts the other maintenance. A
 * prune may take hours, so the check is repeated after it instead.
 */
static void duty_on_checked(void *arg, const struct repository_keys *keys)
{
	struct key_duty *d = arg;
	const struct swarm_repository *r = store_repository(manager_store(d->manager));
	struct swarm_repository result = {.keys = *keys}; /* shallow copy */
	struct control_request request = {.op = CONTROL_REPOSITORY_RESULT, .repository = &result};

	d->check = NULL;
	d->retry_ms = world_mono_ms(manager_world(d->manager)) + RETRY_MS;
	if (repository_maintenance_is_removing(d->maintenance)) {
		d->retry_ms -= RETRY_MS;
		d->probed = 0;
	} else if (duty_is_current(d, r) &&
		   table_equal(&repository_keys_table, &r->keys, &d->before.keys) &&
		   !table_equal(&repository_keys_table, &r->keys, keys)) {
		request.version = r->o.version.index;
		d->call = manager_control(d->manager, &request, duty_on_recorded, d);
	}
	duty_wake(d);
}

/* After a slot's failed backup, none of the state is due, so this finds a lost nodes' key early. */
static void duty_probe(struct key_duty *d, const struct store *s, const struct swarm_repository *r)
{
	const struct slot_data *slot;
	struct store_walk w;
	int64_t failed = 0;

	for (store_walk_kind(&w, s, KIND_SLOT_DATA); (slot = store_walk_next(&w));)
		if (slot->backup && slot->backup->error)
			failed = MAX_OF(failed, slot->backup->ended);
	if (failed <= r->state.ended || failed == d->probed)
		return;
	d->probed = failed;
	table_done(&swarm_repository_table, &d->before);
	table_copy(&swarm_repository_table, &d->before, r);
	d->check = key_probe_start(d->engine, r, duty_on_checked, d);
}

static void duty_fire(struct world_timer *t)
{
	struct key_duty *d = container_of(t, struct key_duty, timer);
	const struct store *s = manager_store(d->manager);
	const struct swarm_repository *r = store_repository(s);
	uint64_t now = world_mono_ms(manager_world(d->manager));

	d->soon = false;
	if (d->check && !duty_is_current(d, r))
		key_check_cancel(TAKE_PTR(d->check));
	if (d->check || d->call)
		return;
	/* A check would wait for the prune's lock. The prune's result wakes the duty again. */
	if (repository_maintenance_is_removing(d->maintenance))
		return;
	if (!duty_is_needed(r)) {
		d->retry_ms = 0;
		d->unrecorded = false;
		if (r && r->keys.checked)
			duty_probe(d, s, r);
		return;
	}
	if (!d->retry_ms)
		d->retry_ms = now + RETRY_MS;
	if (now < d->retry_ms && (d->unrecorded || !maintenance_keys_are_due(r))) {
		world_timer_start(manager_world(d->manager), t, d->retry_ms - now);
		return;
	}
	/* A removal needs the exclusive lock. A change of the store wakes the duty again. */
	if (repository_keys_are_removable(r) &&
	    (maintenance_repository_is_busy(s) || maintenance_state_is_pending(s) ||
	     repository_maintenance_is_uploading(d->maintenance)))
		return;
	table_done(&swarm_repository_table, &d->before);
	table_copy(&swarm_repository_table, &d->before, r);
	d->check = key_check_start(d->engine, r, duty_on_checked, d);
	d->check->removes = repository_keys_are_removable(r);
}

static void duty_on_applied(void *arg, uint64_t version, bool swapped)
{
	duty_wake(arg);
}

struct key_duty *key_duty_start(struct manager *m, struct engine *engine,
				const struct repository_maintenance *maintenance)
{
	struct key_duty *d = xmalloc(sizeof *d);

	*d = (struct key_duty){.manager = m,
			       .engine = engine,
			       .maintenance = maintenance,
			       .watch = {.applied = duty_on_applied, .arg = d},
			       .timer.fire = duty_fire};
	store_watch_add(manager_store(m), &d->watch);
	duty_wake(d);
	return d;
}

void key_duty_stop(struct key_duty *d)
{
	key_check_cancel(d->check);
	manager_cancel(d->call);
	store_watch_remove(manager_store(d->manager), &d->watch);
	world_timer_stop(manager_world(d->manager), &d->timer);
	table_done(&swarm_repository_table, &d->before);
	free(d);
}
