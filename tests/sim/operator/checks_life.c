/*
 * The checks of the histories of ordinary life. See life.h.
 *
 * They keep their own record of each volume's latest acknowledged write. Every write must continue
 * from it. Only a restore or failover that the operator has asked for, and an automatic failover
 * after the loss of a host, may set it back.
 */
#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "manager/problems/scan.h"
#include "model/value/labels.h"
#include "sim/operator/life.h"

#define REPORT_US (75 * SECOND) /* for a condition to be listed as a problem */
#define FOLLOW_US (15 * SECOND) /* for the report to leave a copy that is no longer current */
#define REPLACE_US \
	(10 * SECOND) /* for the web server to replace the tasks of a host that is down */
#define SCAN_S 5      /* between two requests for the problems */

static unsigned acknowledged[VOLUMES];
/* What each writer has left at its clean stop, until it starts again. */
static unsigned stopped_with[APPS][VOLUMES];
static bool follows_loss; /* the latest operation began while its source was lost */

/* ---- What the operator sees ---- */

const struct service *life_service(const struct app *a)
{
	const struct service *s = (const void *)store_named(leader_await(), KIND_SERVICE, a->name);

	return s && !s->pending_delete ? s : NULL;
}

const struct slot_data *life_data(void)
{
	const struct store *s = leader_await();
	const struct slot_data *d, *found = NULL;
	struct store_walk w;

	for (store_walk_kind(&w, s, KIND_SLOT_DATA); (d = store_walk_next(&w));)
		if (slot_operation_of(d))
			return d;
		else if (store_service(s, d->service) &&
			 (!found || (d->standby && !found->standby)))
			found = d;
	return found;
}

struct host *volume_home(enum volume_index v)
{
	EACH_HOST (h)
		if (acknowledged[v] && h->volumes[v].data == acknowledged[v])
			return h;
	return NULL;
}

struct host *life_standby(void)
{
	const struct slot_data *d = life_data();

	return d && d->standby && d->standby->taken ? host_find(d->standby->node) : NULL;
}

const struct sim_container *life_container(const struct app *a, const struct host *h)
{
	EACH_CONTAINER (c)
		if (c->running && c->release->app == a && (!h || c->host == h))
			return c;
	return NULL;
}

bool life_job_is_active(const struct app *a)
{
	const struct service *s = life_service(a);
	const struct task *t;
	struct store_walk w;

	store_walk_service_tasks(&w, leader_store(), s ? s->o.id : "");
	while ((t = store_walk_next(&w)))
		if (task_is_live(t))
			return true;
	return false;
}

bool host_fits(const struct host *h)
{
	uint64_t workers = life.has_worker ? history.apps[APP_WORKER].replicas : 0;
	uint64_t cpus = life.reserves ? DB_CPUS + workers * WORKER_CPUS : 0;

	return !h->drained_at && !site_of(h)->paused && !(life.has_bind && h->lacks_bind_source) &&
	       (h != life.hog || cpus + life.hog_cpus <= HOST_CPUS);
}

bool problem_is_listed(const char *code, const char *text)
{
	struct problem_list list = {0};
	const struct problem_query query = {.sink = problem_list_sink(&list)};
	struct problem_scan *scan = problem_scan_new(leader_await(), &query, wall_ns());
	static char last[200];
	bool found = false;

	while (!problem_scan_step(scan, NULL))
		;
	problem_scan_free(scan);
	LIST_EACH (p, &list.problems) {
		/* The web server's sessions cause a problem that must not stand in for another. */
		if (found || !strstr(p->code, code) ||
		    strstr(str_or_empty(p->message), "Each replica") ||
		    (!strstr(p->title, text) && !strstr(str_or_empty(p->message), text)))
			continue;
		if (strcmp(last, p->title) != 0)
			trace("  problem %s: %s: %s", p->code, p->title, p->message);
		(void)snprintf(last, sizeof last, "%s", p->title);
		found = true;
	}
	table_done(&problem_list_table, &list);
	return found;
}

/* ---- Writes ---- */

static void write_check(const struct sim_container *c, enum volume_index v)
{
	const struct host *home = volume_home(v);
	unsigned data = c->host->volumes[v].data;

	if (data == acknowledged[v])
		return;
	if (home && volumes_are_used(home, 1u << v))
		check_fail(CHECK_SPLIT_VOLUME, "%s writes to another copy of %s than the one on %s",
			   container_name(c), volume_names[v], home->node.name);
	else
		check_fail(CHECK_LOST_WRITE, "%s has write %u of %s, but %u was acknowledged",
			   container_name(c), data, volume_names[v], acknowledged[v]);
}

void life_write(const struct sim_container *c)
{
	if (!app_writes(c->release->app) && !app_is_job(c->release->app))
		return;
	for (enum volume_index v = 0; v < VOLUMES; v++) {
		bool counts = !(c->superseded & 1u << v);

		if (!(c->mounts & 1u << v))
			continue;
		if (counts)
			write_check(c, v);
		volume_write_next(c->host, v);
		if (counts)
			acknowledged[v] = c->host->volumes[v].data;
	}
}

/* Returns whether the container reads another copy of the shared volume than the current one. */
static bool reads_wrong_copy(const struct sim_container *c)
{
	return c->read_only && c->host->connected &&
	       c->host->volumes[VOLUME_DATA].data != acknowledged[VOLUME_DATA];
}

void check_life_start(const struct sim_container *c)
{
	const struct release *r = c->release;

	if (reads_wrong_copy(c))
		check_fail(CHECK_WRONG_READ, "%s starts on write %u, but %u was acknowledged",
			   container_name(c), c->host->volumes[VOLUME_DATA].data,
			   acknowledged[VOLUME_DATA]);
	for (const struct sim_container *other = c->host->containers; other; other = other->next)
		if (app_writes(r->app) && other->running && other->release->app == r->app &&
		    (other->slot == c->slot || !str_same(other->service, c->service)))
			check_fail(CHECK_TWO_WRITERS,
				   "%s starts while task %.4s of %s still writes there",
				   container_name(c), other->task, other->service);
	if (r->app->role == APP_DB && life.converted && r->number < life.converted->number)
		check_fail(CHECK_OLD_RELEASE, "%s starts on the files that [%s] has converted",
			   container_name(c), release_name(life.converted));
	if (r->behaviour == CONVERTS && !r->started && r == r->app->in_file)
		life.converted = r;
	memset(stopped_with[r->app->role], 0, sizeof stopped_with[0]);
	life_write(c);
}

void life_clean_stop(const struct sim_container *c)
{
	const struct store *s = leader_store();
	const struct service *service = s ? store_service(s, c->service_id) : NULL;

	if (c->release->app->role == APP_WORKER && (!service || service->pending_delete))
		return;
	for (enum volume_index v = 0; v < VOLUMES; v++)
		if (app_writes(c->release->app) && c->mounts & ~c->superseded & 1u << v)
			stopped_with[c->release->app->role][v] = acknowledged[v];
}

/* ---- Restores and failovers ---- */

static void failover_check(const struct slot_operation *op, enum volume_index v, unsigned data)
{
	if (op->automatic && !follows_loss && data != acknowledged[v])
		check_fail(CHECK_LOST_WRITE,
			   "without a crash, an automatic failover installs write %u of %s instead "
			   "of %u",
			   data, volume_names[v], acknowledged[v]);
	if (!write_descends_from(acknowledged[v], data))
		check_fail(CHECK_WRONG_COPY, "the failover installs the unrelated write %u of %s",
			   data, volume_names[v]);
	for (enum role role = 0; role < APPS; role++)
		if ((op->automatic || life.last_copy_is_due) && data < stopped_with[role][v])
			check_fail(
				CHECK_NO_LAST_COPY,
				"%s failover installs write %u of %s, but %s has stopped with %u",
				op->automatic ? "an automatic" : "the", data, volume_names[v],
				history.apps[role].name, stopped_with[role][v]);
}

/* An automatic failover must not take a database that has asked for it where it cannot run. */
static void beginning_check(const struct store *s, const struct slot_operation *op)
{
	const struct service *db =
		(const void *)store_named(s, KIND_SERVICE, history.apps[APP_DB].name);

	follows_loss = life.lost && host_find(op->from) == life.lost;
	if (op->automatic && host_find(op->to)->lacks_bind_source && db && !life.ran_pipeline &&
	    *db->spec.mode.replicated->replicas && standby_of(&db->spec.labels))
		check_fail(CHECK_UNFIT_TARGET,
			   "an automatic failover goes to %s, which lacks the bind source",
			   host_find(op->to)->node.name);
}

static unsigned restored_contents(const struct slot_operation *op, enum volume_index v)
{
	auto_free char *kept =
		op->source ? xasprintf("%s%s", volume_names[v], strrchr(op->source, '.')) : NULL;

	return kept ? kept_contents(host_find(op->to), kept) : snapshot_contents(op->snapshot, v);
}

/* The operator has accepted the loss, so the installed contents are the acknowledged ones now. */
static void recovery_check(const struct slot_data *d, const struct slot_operation *op)
{
	const struct host *from = host_find(op->from), *to = host_find(op->to);
	struct strmap installed = {0};

	slot_operation_volumes(d, &installed);
	for (enum volume_index v = 0; v < VOLUMES; v++) {
		unsigned data = to->volumes[v].data;
		bool is_installed = volumes_named(&installed) & 1u << v;

		/* A volume that its host had no time to report is lost with the latest writes. */
		if (!is_installed &&
		    (from != life.lost || !(host_volumes(from) & ~from->reported & 1u << v)))
			continue;
		if (is_installed && op->kind == OPERATION_FAILOVER)
			failover_check(op, v, data);
		else if (is_installed && data != restored_contents(op, v))
			check_fail(CHECK_WRONG_COPY, "the restore installs write %u of %s", data,
				   volume_names[v]);
		acknowledged[v] = data;
		for (enum role role = 0; role < APPS; role++)
			stopped_with[role][v] = 0;
		EACH_CONTAINER (c)
			if (c->host == from && from->cut && c->running && !op->automatic)
				c->superseded |= 1u << v;
	}
	strmap_done(&installed);
}

/* ---- Protection ---- */

static void protection_add(struct protection *p, const struct service *s)
{
	const struct strmap *labels = &s->spec.labels;
	const char *keep = strmap_get(labels, BACKUP_KEEP_LABEL);

	p->has_writer |= app_writes(release_of(&s->spec.task)->app);
	p->backs_up |= strmap_get(labels, BACKUP_LABEL) != NULL;
	if (keep) /* a rollback may have combined it with the default, as "last=N,daily=M" */
		p->keep = MAX_OF(p->keep,
				 (unsigned)strtoul(keep + strcspn(keep, "0123456789"), NULL, 10));
	if (app_writes(release_of(&s->spec.task)->app))
		p->standby = MAX_OF(p->standby, standby_of(labels));
}

struct protection volume_protection(void)
{
	struct protection p = {0};
	const struct service *s;
	struct store_walk w;

	for (store_walk_kind(&w, leader_await(), KIND_SERVICE); (s = store_walk_next(&w));)
		if (!s->pending_delete)
			protection_add(&p, s);
	return p;
}

/* Returns the label that has become weaker, or NULL. */
static const char *weakened_label(const struct protection *old, const struct protection *cur)
{
	if (cur->backs_up < old->backs_up || cur->keep < old->keep)
		return BACKUP_LABEL;
	return cur->standby < old->standby ? STANDBY_LABEL : NULL;
}

void check_protection_warning(const struct protection *before)
{
	const struct protection now = volume_protection();
	const char *label = weakened_label(before, &now);

	if (label && now.has_writer && !command_has_warned(label + strlen(LABEL_PREFIX)))
		check_fail(CHECK_UNPROTECTED, "the command weakens %s without a warning", label);
}

static void weakening_check(const struct service *old, const struct service *cur)
{
	struct protection before = {0}, now = {0};
	const char *label;

	protection_add(&before, old);
	protection_add(&now, cur);
	label = weakened_label(&before, &now);
	if (label && !life.changing)
		check_fail(CHECK_UNPROTECTED, "a rollback of %s weakens %s", cur->spec.name, label);
}

void check_life_change(const struct store *s, const struct object *old, const struct object *cur)
{
	const struct slot_data *d = (const void *)cur;
	const struct service *service;

	if (!cur)
		return;
	if (cur->kind == KIND_TASK) {
		service = store_service(s, ((const struct task *)cur)->service);
		task_trace(s, service ? service->spec.name : "(removed)", (const void *)old,
			   (const void *)cur);
	} else if (cur->kind == KIND_SERVICE) {
		service_trace((const void *)old, (const void *)cur);
		if (old)
			weakening_check((const void *)old, (const void *)cur);
	} else if (cur->kind == KIND_SLOT_DATA) {
		data_trace(d);
		if (slot_operation_of(d) && !slot_operation_of((const void *)old))
			beginning_check(s, d->operation);
		if (slot_operation_of((const void *)old) && d->operation &&
		    d->operation->phase == OPERATION_SUCCEEDED &&
		    d->operation->kind != OPERATION_MOVE)
			recovery_check(d, d->operation);
	}
}

/* ---- Conditions that must be listed as problems ---- */

/* Returns whether the condition has held for too long without such a problem. */
static bool is_silent(struct condition *c, bool holds, const char *code, const char *text)
{
	if (!holds || !c->since || problem_is_listed(code, text))
		c->since = history.sim.now;
	return history.sim.now > c->since + REPORT_US && is_calm_for(REPORT_US);
}

/* ---- Conditions that must not last ---- */

/* Returns whether the condition has held for `us` under one leader. */
static bool has_held(uint64_t *since, bool holds, uint64_t us)
{
	*since = !holds ? 0 : *since ? *since : history.sim.now;
	return holds && history.sim.now > MAX_OF(*since, history.leading_since) + us;
}

static void report_check(void)
{
	static uint64_t since;
	const struct sim_container *apart = NULL;

	EACH_CONTAINER (c)
		if (c->running && !c->stopping && reads_wrong_copy(c))
			apart = c;
	if (has_held(&since, apart, FOLLOW_US))
		check_fail(CHECK_WRONG_READ, "%s keeps reading another copy of the volume",
			   container_name(apart));
}

static void web_check(void)
{
	static uint64_t since;
	const struct app *web = &history.apps[APP_WEB];
	bool is_down =
		life.lost && store_node(leader_store(), life.lost->id)->status.state == NODE_DOWN;
	unsigned running = 0;

	EACH_CONTAINER (c)
		running += c->running && c->release->app == web && c->host != life.lost;
	if (has_held(&since, is_down && life_service(web) && running < web->replicas, REPLACE_US))
		check_fail(CHECK_STATELESS_WAIT,
			   "%s has no data, but is not replaced while %s is down", web->name,
			   life.lost->node.name);
}

void check_life_state(void)
{
	static struct condition standby_unfit;
	const struct sim_container *db = life_container(&history.apps[APP_DB], NULL);
	const struct host *standby = life_standby();

	report_check();
	web_check();
	if (history.sim.now / SECOND % SCAN_S)
		return;
	if (is_silent(&standby_unfit, db && standby && !host_fits(standby), "standby", ""))
		check_fail(
			CHECK_SILENT_STANDBY,
			"the tasks could not run on the standby's node, which %s, and no problem "
			"says so",
			standby == life.hog ? "is full" : "is inactive or lacks the bind source");
}
