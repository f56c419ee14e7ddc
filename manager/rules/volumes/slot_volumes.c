/*
 * A slot's volumes, and the nodes that can take them. See slot_volumes.h.
 */
#include "manager/rules/volumes/slot_volumes.h"

#include "base/limits/swarm/volumes.h"
#include "base/str.h"
#include "manager/rules/volumes/service_sticky.h"
#include "manager/store/store_index.h"
#include "model/service/mount.h"
#include "model/service/placeholder.h"
#include "model/service/service_data.h"
#include "model/swarm/access/grant.h"
#include "model/swarm/service.h"
#include "model/value/labels.h"
#include "model/value/one_off.h"
#include "scheduler/scheduler.h"

bool store_repository_is_writable(const struct store *s)
{
	return store_repository(s) && !store_repository(s)->repository.rehearsal;
}

const struct slot_data *store_slot_data(const struct store *s, const char *service, uint64_t slot)
{
	auto_free char *id = store_count(s, KIND_SLOT_DATA) ? slot_data_id(service, slot) : NULL;

	return id ? (const struct slot_data *)store_get(s, KIND_SLOT_DATA, id) : NULL;
}

const struct slot_data *store_slot_data_next(const struct store *s, const char *service,
					     const struct slot_data *after)
{
	const struct slot_data *d;
	struct store_walk w;

	if (!store_count(s, KIND_SLOT_DATA))
		return NULL;
	store_walk_kind_after(&w, s, KIND_SLOT_DATA, after ? after->o.id : service);
	d = store_walk_next(&w);
	return d && str_same(d->service, service) ? d : NULL;
}

struct slot_data *slot_data_new(const struct store *s, const struct service *svc, uint64_t slot,
				int64_t now_ns)
{
	auto_free char *id = slot_data_id(svc->o.id, slot);
	struct slot_data *d = object_new(KIND_SLOT_DATA, id, now_ns);
	struct err why = ERR_INIT;
	struct slot_set group;

	d->service = xstrdup(svc->o.id);
	d->service_name = xstrdup(svc->spec.name);
	d->stack = xstrdup(strmap_get(&svc->spec.labels, LABEL_STACK));
	d->slot = slot;
	d->node = xstrdup(sticky_node(svc->sticky, slot));
	d->takeover = store_takeover(s);
	slot_group_find(s, svc, slot, &group);
	if (slot_group_apply(s, &group, d, &why) < 0)
		d->error = xstrdup(why.msg);
	return d;
}

char *slot_volume_name(const struct service *svc, uint64_t slot, const struct mount *m)
{
	const struct placeholders values = {
		.service_name = svc->spec.name, .service_labels = &svc->spec.labels, .slot = slot};
	char *ret = NULL;

	if (!service_mount_is_local_volume(svc, m) ||
	    placeholders_expand(m->source, &values, &ret, NULL) < 0)
		return NULL;
	return ret;
}

bool slot_mounts_volume(const struct service *svc, const struct task_spec *spec, uint64_t slot,
			const char *name)
{
	const struct service as = {.spec.task = *spec, .facts = svc->facts};

	SERVICE_MOUNTS_EACH (m, &as) {
		auto_free char *mounted = slot_volume_name(svc, slot, m);

		if (str_same(mounted, name))
			return true;
	}
	return false;
}

/* A volume with o=bind counts as the host path that it mounts (slot_paths.h). */
static bool mount_writes_volume(const struct service *svc, const struct mount *m)
{
	return service_mount_is_local_volume(svc, m) && !m->read_only && !mount_host_path(m);
}

bool slot_writes_volumes(const struct service *svc)
{
	SERVICE_MOUNTS_EACH (m, svc)
		if (mount_writes_volume(svc, m))
			return true;
	return false;
}

static int volume_add(const struct service *svc, uint64_t slot, const struct mount *m,
		      struct strmap *ret, struct err *e)
{
	auto_free char *name = slot_volume_name(svc, slot, m);

	if (!name)
		return err_set(e, -EINVAL,
			       "the name of its volume %.200s differs between nodes or tasks; use "
			       "only .Service.Name and .Task.Slot in it",
			       m->source);
	if (strlen(name) > LIMIT_SLOT_VOLUME_NAME)
		return err_set(e, -EINVAL, "the name of its volume %.60s... exceeds %d bytes", name,
			       LIMIT_SLOT_VOLUME_NAME);
	if (m->owner || !strmap_get(ret, name))
		strmap_set(ret, name, str_or_empty(m->owner));
	if (ret->n > LIMIT_SLOT_VOLUMES)
		return err_set(e, -EINVAL, "it writes to more than %u local volumes",
			       LIMIT_SLOT_VOLUMES);
	return 0;
}

int slot_volumes_read(const struct service *svc, uint64_t slot, struct strmap *ret, struct err *e)
{
	SERVICE_MOUNTS_EACH (m, svc) {
		if (mount_writes_volume(svc, m) && volume_add(svc, slot, m, ret, e) < 0) {
			strmap_done(ret);
			return -EINVAL;
		}
	}
	return ret->n ? 0 : err_set(e, -EINVAL, SLOT_LACKS_VOLUMES);
}

static bool slot_has_one_of(const struct store *s, const struct service *svc, uint64_t slot,
			    const char *node, const struct bytes *names)
{
	const struct slot_operation *op = slot_operation_of(store_slot_data(s, svc->o.id, slot));
	struct bytes own;
	bool ret;

	if (!str_same(sticky_node(svc->sticky, slot), node) && !(op && str_same(op->to, node)))
		return false;
	own = service_slot_volumes(s, svc, slot, node);
	ret = sticky_digests_intersect(&own, names);
	free(own.p);
	return ret;
}

struct bytes volumes_digest(const struct strmap *volumes)
{
	struct bytes ret = {0};

	LIST_EACH (volume, volumes)
		sticky_digest_add(&ret, volume->key);
	return ret;
}

bool slot_follows_group(const struct slot_data *d, const struct service *svc,
			const struct sticky_slot *slot)
{
	/* The step that ends an operation still sees the bindings from before it. */
	bool beside = str_same(slot->node, d->node) ||
		      (d->operation && str_same(slot->node, d->operation->from));

	return d->members.n && beside && slot->slot > 1 &&
	       !slot_is_wanted((struct slot_ref){svc, slot->slot}) &&
	       slot_data_covers(d, svc->o.id, 1) &&
	       slot_volumes_are_mounted(d, svc, &svc->spec.task, slot->slot);
}

bool slot_volumes_are_shared(const struct store *s, const struct slot_data *d, const char *node)
{
	struct bytes names = volumes_digest(&d->volumes);
	const struct service *svc;
	struct store_search w;
	bool ret = false;

	store_search_start(&w, s, store_range_all(KIND_SERVICE, INDEX_STICKY));
	while (!ret && (svc = store_search_next(&w))) {
		if (!svc->sticky || svc->pending_delete ||
		    (service_yields_to(svc, d) && !str_same(svc->o.id, d->service)))
			continue;
		/* A binding from a removed service may date from before the volumes left. */
		LIST_EACH (other, &svc->sticky->slots)
			if (!slot_data_covers(d, svc->o.id, other->slot) &&
			    !slot_follows_group(d, svc, other) &&
			    (!other->removed || str_same(node, d->node)))
				ret = ret || slot_has_one_of(s, svc, other->slot, node, &names);
	}
	free(names.p);
	return ret;
}

bool node_retires_volumes(const struct store *s, const char *node, const struct bytes *digest)
{
	const struct slot_data *d;
	struct store_walk w;
	bool ret = false;

	for (store_walk_kind(&w, s, KIND_SLOT_DATA); !ret && (d = store_walk_next(&w));)
		LIST_EACH (left, &d->cleanups) {
			struct bytes theirs;

			if (!str_same(left->node, node))
				continue;
			theirs = volumes_digest(&left->volumes);
			ret |= sticky_digests_intersect(digest, &theirs);
			free(theirs.p);
		}
	return ret;
}

bool node_retires_slot(const struct store *s, const char *node, const struct slot_data *d)
{
	struct bytes names = volumes_digest(&d->volumes);
	bool ret = node_retires_volumes(s, node, &names);

	LIST_EACH (left, &d->cleanups)
		ret |= left->kind != CLEANUP_STANDBY && str_same(left->node, node);
	free(names.p);
	return ret;
}

bool slot_may_use_node(const struct store *s, const struct service *svc, uint64_t slot,
		       const char *node)
{
	const struct sticky_slot *bound = sticky_slot_find(svc->sticky, slot);
	struct bytes data = service_slot_data(s, svc, slot, node);
	bool outdated = node_retires_volumes(s, node, &data);
	const struct node *n = store_node(s, node);

	free(data.p);
	return !outdated && (!n || scheduler_allows(&svc->spec.task, n)) &&
	       (!bound || !bound->released || node_keeps_tasks(n));
}

bool slot_volumes_are_mounted(const struct slot_data *d, const struct service *svc,
			      const struct task_spec *spec, uint64_t slot)
{
	const struct service as = {.spec.task = *spec, .facts = svc->facts};

	SERVICE_MOUNTS_EACH (m, &as) {
		auto_free char *name = slot_volume_name(svc, slot, m);

		if (name && strmap_get(&d->volumes, name))
			return true;
	}
	return false;
}

bool task_uses_slot_volumes(const struct store *s, const struct slot_data *d, const struct task *t)
{
	const struct service *svc = store_service(s, t->service);
	const struct template *made = store_template(s, t->service, t->template_version);

	return svc && made && !slot_data_covers(d, t->service, task_data_slot(t)) &&
	       slot_volumes_are_mounted(d, svc, &made->spec, t->slot);
}

bool service_yields_to(const struct service *svc, const struct slot_data *d)
{
	return service_sticky_mode(svc) != STICKY_ALWAYS &&
	       str_same(strmap_get(&svc->spec.labels, LABEL_STACK), d->stack);
}

const struct service *slot_volumes_user(const struct store *s, const struct slot_data *d,
					const char *node, bool recovery)
{
	const struct task *t;
	struct store_walk w;

	for (store_walk_node_tasks(&w, s, str_or_empty(node)); (t = store_walk_next(&w));)
		if (task_is_live(t) && task_uses_slot_volumes(s, d, t) &&
		    !(recovery && service_yields_to(store_service(s, t->service), d)))
			return store_service(s, t->service);
	return NULL;
}

bool slot_has_lost_volume(const struct store *s, const struct sticky_slot *slot)
{
	const struct bytes *has = slot && slot->node ? node_volumes_reported(s, slot->node) : NULL;
	struct bytes lost = has ? sticky_digest_select(&slot->seen, has, false) : (struct bytes){0};

	free(lost.p);
	return lost.n > 0;
}

bool slot_source_is_intact(const struct store *s, const struct slot_data *d)
{
	bool ret = node_id_is_ready(s, d->node);

	LIST_EACH (volume, &d->volumes) {
		struct bytes name = {0};

		sticky_digest_add(&name, volume->key);
		ret = ret && node_volumes_state(s, d->node, &name) != VOLUMES_ABSENT;
		free(name.p);
	}
	return ret;
}

static const struct service *one_off_job_of(const struct store *s, const char *name, uint64_t slot)
{
	auto_free char *prefix = xasprintf("%.50s-run-", name);
	const struct service *job;
	struct store_search w;

	store_search_start(&w, s, store_range_prefix(KIND_SERVICE, INDEX_NAME, prefix));
	while (slot == 1 && (job = store_search_next(&w))) /* jobs use no other slot */
		if (job->one_off && !job->one_off->ended && str_same(job->one_off->origin, name))
			return job;
	return NULL;
}

const struct service *slot_one_off_job(const struct store *s, const struct slot_data *d)
{
	const struct service *job = one_off_job_of(s, d->service_name, d->slot);

	for (size_t i = 0; !job && i < d->members.n; i++)
		job = one_off_job_of(s, d->members.v[i].service_name, d->members.v[i].slot);
	return job;
}

int slot_target_check(const struct store *s, const struct service *svc, const struct slot_data *d,
		      const struct node *n, struct err *e)
{
	const char *why = NULL;

	if (!n)
		return err_set(e, -EINVAL, "the node was removed");
	if (slot_operation_of(d) && d->operation->paths.n &&
	    n->description.feature_level < FEATURE_DATA_DEFAULTS)
		why = "runs a version of Shoal that cannot restore host directories; upgrade it";
	else if (n->spec.availability != AVAILABILITY_ACTIVE)
		why = "is drained or paused";
	else if (!scheduler_allows(&svc->spec.task, n))
		why = "is excluded by the service's constraints or platforms";
	else if (node_retires_slot(s, n->o.id, d))
		why = "has yet to set aside its old copy of the volumes";
	else if (!str_same(n->o.id, d->node) && slot_volumes_are_shared(s, d, n->o.id))
		why = "has another sticky slot with a volume of the same name; put {{.Task.Slot}} "
		      "into the name";
	else if (n->status.state != NODE_READY)
		why = "is not ready";
	else if (n->description.tunnels_untested)
		why = "has not passed its tunnel test; see `shoal status`";
	return why ? err_set(e, -EINVAL, "node %.64s %s", node_id_name(s, n->o.id), why) : 0;
}

struct slot_operation *slot_operation_begin(struct slot_data *d, enum operation_kind kind,
					    const char *id, const char *to, int64_t now_ns)
{
	struct slot_operation *op = xcalloc(1, sizeof *op);

	*op = (struct slot_operation){.id = xstrdup(id),
				      .kind = kind,
				      .from = xstrdup(d->node),
				      .to = xstrdup(to),
				      .started = now_ns};
	if (kind == OPERATION_FAILOVER) {
		op->phase = OPERATION_STOPPING;
		op->stopped = now_ns;
		op->copy = xstrdup(d->standby->copy);
		op->taken = d->standby->taken;
	}
	table_free(&slot_operation_table, d->operation);
	return d->operation = op;
}

/* Returns whether the backups of `d`, a slot of the same group, have all volumes of this one. */
static bool backup_covers(const struct slot_data *d, const struct service *svc, uint64_t slot)
{
	STRS_EACH (name, &d->borrowed)
		if (!str_same(d->service, svc->o.id) &&
		    slot_mounts_volume(svc, &svc->spec.task, slot, name))
			return false;
	return true;
}

/* Returns whether the slot's node is lost, and its failover only waits for the end of the lease. */
static bool failover_is_imminent(const struct store *s, const struct slot_data *d,
				 const struct slot_standby *standby)
{
	return d && !node_id_is_ready(s, d->node) && node_id_is_ready(s, standby->node) &&
	       standby->lease.state == WRITER_LEASE_HELD && !standby->lease.error &&
	       !standby->obstacle && !standby->unfit && !standby_predates_stop(standby);
}

const char *slot_recovery_advice(const struct store *s, const struct service *svc, uint64_t slot)
{
	const struct slot_data *own = store_slot_data(s, svc->o.id, slot);
	const struct slot_standby *standby;
	const char *ret = "";
	struct slot_set group;

	slot_group_find(s, svc, slot, &group);
	standby = slot_group_standby(s, &group);
	if (standby && failover_is_imminent(s, own, standby))
		return "`shoal service failover` is not needed, because the slot is about to fail "
		       "over to its standby copy by itself. ";
	if (standby)
		return "`shoal service failover` starts it on its standby copy. ";
	LIST_EACH (r, &group) {
		const struct slot_data *d = store_slot_data(s, r->svc->o.id, r->slot);

		if (d && d->backup && d->backup->succeeded && !*ret && backup_covers(d, svc, slot))
			ret = d == own ? "`shoal backup restore` starts it from a backup, or with "
					 "--kept from a kept volume. "
				       : "`shoal backup restore` of the service that shares its "
					 "volume starts both from a backup. ";
	}
	return !*ret && own && own->operation ? "`shoal backup restore --kept` starts it from a "
						"volume that a node has kept. "
					      : ret;
}

bool node_id_is_ready(const struct store *s, const char *id)
{
	const struct node *n = id ? store_node(s, id) : NULL;

	return n && n->status.state == NODE_READY;
}

const char *node_id_name(const struct store *s, const char *id)
{
	const struct node *n = id ? store_node(s, id) : NULL;

	return n && n->description.hostname ? n->description.hostname : str_or_empty(id);
}
