/*
 * The changes and the report of a rebuild from the backup repository. See manager_backup.h.
 */
#include "base/limits/swarm/service.h"
#include "base/str.h"
#include "manager/manager_backup.h"
#include "manager/rules/service_sticky.h"
#include "manager/rules/stack_state.h"
#include "model/swarm/grant.h"
#include "model/swarm/service.h"

bool snapshot_is_of_slot(const struct restic_snapshot *snapshot, const struct service *svc,
			 uint64_t slot)
{
	return snapshot->slot == slot && str_same(snapshot->service, svc->spec.name) &&
	       str_same(snapshot->stack, strmap_get(&svc->spec.labels, LABEL_STACK));
}

bool snapshot_suits_slot(const struct store *s, const struct restic_snapshot *snapshot,
			 const struct service *svc, uint64_t slot)
{
	const char *stack = strmap_get(&svc->spec.labels, LABEL_STACK);
	CLEANUP(strmap_done) struct strmap volumes = {0};

	if (snapshot_is_of_slot(snapshot, svc, slot))
		return true;
	if (!stack || !str_same(snapshot->stack, stack) || snapshot->slot != slot ||
	    stack_service_find(s, stack, snapshot->service) ||
	    slot_volumes_read(svc, slot, &volumes, NULL) < 0 || volumes.n != snapshot->volumes.n)
		return false;
	LIST_EACH (volume, &volumes)
		if (!strs_has(&snapshot->volumes, volume->key))
			return false;
	return true;
}

static bool service_keeps_nodes(const struct service *svc)
{
	return !svc->pending_delete && sticky_mode_of(&svc->spec.labels) == STICKY_ALWAYS;
}

/*
 * Returns the slot's newest snapshot, or NULL. A swarm that this one was rebuilt from counts only
 * if no later one has a snapshot, because it may have run on. Other swarms never count.
 */
static const struct restic_snapshot *slot_newest(const struct store *s,
						 const struct restic_snapshots *list,
						 const struct service *svc, uint64_t slot)
{
	const struct strs *origins = &store_repository(s)->origins;
	const char *cluster = store_cluster(s)->o.id;
	const struct restic_snapshot *ret = NULL;

	for (size_t i = origins->n + 1; !ret && i-- > 0;)
		LIST_EACH (snapshot, list)
			if (snapshot_suits_slot(s, snapshot, svc, slot) &&
			    str_same(snapshot->swarm, i < origins->n ? origins->v[i] : cluster))
				ret = snapshot;
	return ret;
}

/* The state may be older than the first task of a slot, or have a binding that would expire. */
static void service_bind_lost(const struct store *s, const struct service *svc,
			      const struct restic_snapshots *list, const struct strs *origins,
			      struct changes *out)
{
	struct service *edit = object_clone(&svc->o);
	const struct object *lost;
	struct store_walk w;

	store_walk_kind(&w, s, KIND_NODE);
	lost = store_walk_next(&w);
	table_free(&sticky_status_table, edit->sticky);
	edit->sticky = service_sticky_derive(s, svc);
	LIST_EACH (snapshot, list) {
		const struct sticky_slot *slot = sticky_slot_find(edit->sticky, snapshot->slot);

		if (lost && snapshot->slot <= LIMIT_STICKY_SLOTS &&
		    snapshot_suits_slot(s, snapshot, svc, snapshot->slot) &&
		    strs_has(origins, snapshot->swarm) && (!slot || !slot->node || slot->removed))
			service_sticky_bind(s, edit->sticky, snapshot->slot, lost->id, false);
	}
	changes_update(out, &svc->o, &edit->o, svc->o.updated);
}

int rebuild_prepare(struct store *s, struct swarm_repository *repository,
		    const struct restic_snapshots *list, bool take_over, struct err *e)
{
	const struct swarm_repository *old = store_repository(s);
	struct store_result result;
	const struct object *o;
	struct store_walk w;
	struct changes out;

	if (!old || !store_cluster(s))
		return err_set(e, -ENODATA, "the snapshot does not contain a swarm's state");
	STRS_EACH (id, &old->origins)
		strs_add(&repository->origins, id);
	strs_add(&repository->origins, store_cluster(s)->o.id);
	repository->o = old->o; /* borrowed for the copy */
	repository->pruned = old->pruned;
	changes_init(&out);
	changes_update(&out, &old->o, object_clone(&repository->o), old->o.updated);
	repository->o = (struct object){0};
	for (store_walk_kind(&w, s, KIND_SLOT_DATA); !take_over && (o = store_walk_next(&w));)
		changes_delete(&out, o);
	for (store_walk_kind(&w, s, KIND_SERVICE); !take_over && (o = store_walk_next(&w));)
		if (service_keeps_nodes((const struct service *)o))
			service_bind_lost(s, (const struct service *)o, list, &repository->origins,
					  &out);
	store_apply_changes(s, &out, &result);
	changes_done(&out);
	return result.verdict == STORE_APPLIED
		       ? 0
		       : err_set(e, -EBADMSG, "the state is inconsistent at object %s", result.id);
}

static void slot_describe(const struct store *s, const struct restic_snapshots *list,
			  const struct service *svc, uint64_t slot, struct rebuild_slot *ret)
{
	const struct restic_snapshot *newest = slot_newest(s, list, svc, slot);
	const struct slot_operation *op = slot_operation_of(store_slot_data(s, svc->o.id, slot));

	*ret = (struct rebuild_slot){.service = xstrdup(svc->spec.name),
				     .slot = slot,
				     .snapshot = table_dup(&restic_snapshot_table, newest),
				     .restoring = op && op->kind == OPERATION_RESTORE};
	LIST_EACH (other, list)
		ret->other_history |= newest && snapshot_suits_slot(s, other, svc, slot) &&
				      !str_same(other->history, newest->history);
}

/* Returns whether the slot has no backup, but gets all of its volumes with another member's. */
static bool slot_is_covered(const struct store *s, const struct restic_snapshots *list,
			    const struct service *svc, uint64_t slot)
{
	struct strmap needed = {0};
	struct slot_set group;
	bool restored = false;

	slot_group_find(s, svc, slot, &group);
	(void)slot_volumes_read(svc, slot, &needed, NULL);
	LIST_EACH (r, &group) {
		const struct restic_snapshot *newest = slot_newest(s, list, r->svc, r->slot);

		if (newest && r == group.v)
			break;
		restored |= newest != NULL;
		for (size_t i = 0; newest && i < newest->volumes.n; i++)
			strmap_remove(&needed, newest->volumes.v[i]);
	}
	restored &= !needed.n;
	strmap_done(&needed);
	return restored;
}

static void image_describe(const struct template *t, struct strs *ret)
{
	LIST_EACH (pin, &t->images.all)
		if (!pin->digest && !strs_has(ret, t->spec.container->image))
			strs_add(ret, t->spec.container->image);
}

void rebuild_describe(const struct store *s, const struct restic_snapshots *list, bool all_gone,
		      struct rebuild_report *ret)
{
	const struct service *svc;
	struct store_walk w;

	ret->auto_lock = store_cluster(s)->unlock_key.n > 0;
	for (store_walk_kind(&w, s, KIND_SERVICE); (svc = store_walk_next(&w));) {
		const struct template *t = store_template(s, svc->o.id, svc->template_version);

		if (all_gone && t && !svc->pending_delete)
			image_describe(t, &ret->images);
		if (!svc->sticky || !service_keeps_nodes(svc))
			continue;
		LIST_EACH (slot, &svc->sticky->slots)
			if (slot->node && (all_gone || !store_node(s, slot->node)) &&
			    !slot_is_covered(s, list, svc, slot->slot))
				slot_describe(s, list, svc, slot->slot, LIST_ADD(&ret->slots));
	}
	if (ret->images.n)
		qsort(ret->images.v, ret->images.n, sizeof *ret->images.v, str_order);
}
