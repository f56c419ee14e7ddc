/*
 * The protection of volumes whose service a request for a stack removes, renames or creates again.
 *
 * A service that a rollback only updates keeps its own labels (control_protection.h). Those of one
 * that it removes, or that was removed earlier, go to the service that uses the volume afterwards.
 */
#include <inttypes.h>

#include "base/str.h"
#include "manager/control/backup/control_protection.h"
#include "manager/control/proxy/control_route.h"
#include "manager/rules/proxy/route_restrictions.h"
#include "manager/control/stack/control_stack_impl.h"
#include "manager/rules/backup/service_protection.h"
#include "model/service/mount.h"
#include "model/service/service_data.h"
#include "model/swarm/access/grant.h"
#include "model/value/backup/backup_labels.h"
#include "model/value/labels.h"
#include "model/value/proxy/route_label.h"
#include "model/value/volumes/sticky.h"

/* Returns the next service with protected volumes that the request has removed, or NULL. */
static const struct service *pruned_next(const struct stack_change *x, struct store_search *w)
{
	const struct service *s;

	while ((s = stack_members_next(w, x->request->name)))
		if (labels_protect_volumes(&s->spec.labels) &&
		    !stack_service_find(x->view, x->request->name, s->spec.name))
			break;
	return s;
}

/* Returns whether both run an image of the same name, whatever its tag. */
static bool services_share_image(const struct service *a, const struct service *b)
{
	auto_free char *ours = grant_image_repository(str_or_empty(a->spec.task.container->image));
	auto_free char *theirs =
		grant_image_repository(str_or_empty(b->spec.task.container->image));

	return ours && str_same(ours, theirs);
}

/* Returns an unnamed volume with data of `old` at whose path `added` would find none, or NULL. */
static const struct mount *abandoned_volume_find(const struct service *old,
						 const struct service *added)
{
	SERVICE_MOUNTS_EACH (had, old) {
		bool provided = service_mounts_source(old, had->source) || !str_is_set(had->source);

		SERVICE_MOUNTS_EACH (m, added)
			provided |= !mount_is_anonymous(m) && mount_has_target(m, had->target);
		if (!provided)
			return had;
	}
	return NULL;
}

/* Reports an error if a new service with the image of the removed `old` would lack its data. */
static void rename_check(struct stack_change *x, const struct service *old)
{
	LIST_EACH (spec, &x->content->services) {
		const struct service *added =
			stack_service_find(x->view, x->request->name, spec->name);
		auto_free char *volume = NULL;
		const struct mount *m;

		if (!added || stack_service_before(x, spec->name) ||
		    !(m = abandoned_volume_find(old, added)) || !services_share_image(old, added))
			continue;
		volume = unnamed_volume_name(old->spec.name, 1, m->target);
		stack_note_add(
			x, KIND_SERVICE, spec->name, NULL, -EINVAL,
			"service %s would replace %s without its data, which is in the "
			"unnamed volume %s: keep the old name, or mount that volume at %.200s "
			"as an external one. To start empty, first run `shoal service rm %s`",
			spec->name, old->spec.name, volume, m->target, old->spec.name);
		return;
	}
}

/*
 * Reports an error if a new service may replace the removed `old`, whose routes are in no file and
 * would be lost. The images are not compared, because a built one is named after its service.
 */
static void added_routes_check(struct stack_change *x, const struct service *old)
{
	if (!old->spec.routes_added || !route_labels(&old->spec.labels).n ||
	    control_routes_are_reassigned(x->control, &old->spec.labels))
		return;
	LIST_EACH (spec, &x->content->services)
		if (!stack_service_before(x, spec->name) && !route_labels(&spec->labels).n) {
			stack_note_add(
				x, KIND_SERVICE, spec->name, NULL, -EINVAL,
				"service %s would replace %s without its host names, which were "
				"added outside the file: add its labels " HTTP_LABEL ".* to the "
				"file. To take the site offline, first run `shoal service rm %s`",
				spec->name, old->spec.name, old->spec.name);
			return;
		}
}

void stack_renames_check(struct stack_change *x)
{
	const struct service *s;
	struct store_search w;

	stack_members_start(&w, x->control->view, KIND_SERVICE, x->request->name);
	while (!x->target && (s = stack_members_next(&w, x->request->name))) {
		if (stack_service_find(x->view, x->request->name, s->spec.name))
			continue;
		if (s->facts && s->facts->written.n)
			rename_check(x, s);
		added_routes_check(x, s);
	}
}

/*
 * Returns a mount with data of `svc` whose source `other` does not have, or NULL. With `named`, it
 * skips host paths and unnamed volumes.
 */
static const struct mount *own_data_find(const struct service *svc, const struct service *other,
					 bool named)
{
	SERVICE_MOUNTS_EACH (m, svc) {
		bool skipped = !str_is_set(m->source) || !service_mount_stores_data(svc, m) ||
			       (named && !(mount_is_local_volume(m) &&
					   service_mounts_source(svc, m->source)));

		SERVICE_MOUNTS_EACH (theirs, other)
			skipped |= str_same(theirs->source, m->source);
		if (!skipped)
			return m;
	}
	return NULL;
}

/* Returns whether the service is bound to its data, and has not been scaled to 0. */
static bool service_uses_data(const struct service *svc)
{
	return svc->spec.mode.replicated && service_replicas(&svc->spec) && svc->sticky &&
	       service_sticky_mode(svc) == STICKY_ALWAYS;
}

/*
 * The service would accept writes on empty or outdated data, and the two could not be merged. A
 * deployment may replace a host path, which can well differ with each release.
 */
void stack_volumes_check(struct stack_change *x)
{
	const char *stack = x->request->name;

	LIST_EACH (spec, &x->content->services) {
		const struct service *old = stack_service_before(x, spec->name);
		const struct service *cur = stack_service_find(x->view, stack, spec->name);
		const struct mount *left = old && cur ? own_data_find(old, cur, !x->target) : NULL;
		const struct mount *next = left ? own_data_find(cur, old, false) : NULL;

		if (next && x->target && service_sticky_mode(old) != STICKY_OFF)
			stack_note_add(
				x, KIND_SERVICE, spec->name, NULL, -EINVAL,
				"cannot roll back stack %s: service %s would leave its data in "
				"%.150s for the older data in %.150s; if you want that, run "
				"`shoal stack rollback --to %" PRIu64 " %s`",
				stack, spec->name, left->source, next->source, x->target->number,
				stack);
		else if (next && service_uses_data(old))
			stack_note_add(
				x, KIND_SERVICE, spec->name, NULL, -EINVAL,
				"service %s would leave its data in the volume %.100s for %.100s, "
				"which may be empty or outdated: check that the files and "
				"variables are current. To change the volume on purpose, first "
				"run `shoal service scale %s=0`",
				spec->name, left->source, next->source, spec->name);
	}
}

static void warnings_note(struct stack_change *x, const char *service, const struct strs *warnings)
{
	STRS_EACH (text, warnings)
		stack_note_add(x, KIND_SERVICE, service, NULL, 0, "%s", text);
}

void stack_protection_warn(struct stack_change *x)
{
	const struct service *s;
	struct store_search w;

	if (!x->target && !x->request->prune && !x->request->origin)
		return;
	stack_members_start(&w, x->control->view, KIND_SERVICE, x->request->name);
	while ((s = pruned_next(x, &w))) {
		CLEANUP(strs_done) struct strs warnings = {0};

		control_protection_removed_warn(x->view, x->control->token, &s->spec, &warnings);
		warnings_note(x, s->spec.name, &warnings);
	}
}

/*
 * Returns the name of the target's service that takes over from `from`, or NULL. Among the users of
 * its volumes, it prefers the same name, then one that has protection, then one that is recreated.
 * A running service that is not sticky may have another copy of them, and does not count.
 */
static const char *successor_find(const struct stack_change *x, const struct service_spec *from)
{
	const char *ret = NULL;
	int best = -1;

	LIST_EACH (spec, &x->content->services) {
		const struct service *old = stack_service_before(x, spec->name);
		bool protects = labels_protect_volumes(&spec->labels) ||
				(old && labels_protect_volumes(&old->spec.labels));
		int rank = str_same(spec->name, from->name) ? 3 : protects ? 2 : !old;
		bool apart = old && service_sticky_mode(old) != STICKY_ALWAYS &&
			     sticky_mode_of(&spec->labels) != STICKY_ALWAYS;

		if (rank > best && !apart && spec->mode.replicated &&
		    services_share_volume(from, spec)) {
			best = rank;
			ret = spec->name;
		}
	}
	return ret;
}

static bool version_uses_volume(const struct stack_version *v, const struct service_spec *spec,
				bool protected)
{
	LIST_EACH (other, &v->content.services)
		if ((!protected || labels_protect_volumes(&other->labels)) &&
		    services_share_volume(spec, other))
			return true;
	return false;
}

/* Returns the last version after the target that used a volume of `spec`, if it protected one. */
static const struct stack_version *last_protector(const struct stack_change *x,
						  const struct service_spec *spec)
{
	const struct stack_version *v = x->target, *ret = NULL;

	while ((v = stack_version_after(x->control->view, x->request->name, v->number)))
		if (version_uses_volume(v, spec, true))
			ret = v;
		else if (ret && version_uses_volume(v, spec, false))
			ret = NULL;
	return ret;
}

void stack_protection_inherit(struct stack_change *x, struct service_spec *spec)
{
	CLEANUP(strs_done) struct strs warnings = {0};
	const struct stack_version *v;
	const struct service *s;
	struct store_search w;

	if (!mounts_local_volume(&spec->task))
		return;
	stack_members_start(&w, x->control->view, KIND_SERVICE, x->request->name);
	while ((s = pruned_next(x, &w)))
		if (services_share_volume(&s->spec, spec) &&
		    str_same(successor_find(x, &s->spec), spec->name))
			control_protection_keep(s, spec, &warnings);
	v = stack_service_before(x, spec->name) ? NULL : last_protector(x, spec);
	for (size_t i = 0; v && i < v->content.services.n; i++) {
		const struct service_spec *from = &v->content.services.v[i];

		if (labels_protect_volumes(&from->labels) && !stack_service_before(x, from->name) &&
		    str_same(successor_find(x, from), spec->name))
			control_protection_keep(&(struct service){.spec = *from}, spec, &warnings);
	}
	warnings_note(x, spec->name, &warnings);
}

void stack_route_restrictions_inherit(struct stack_change *x, struct service_spec *spec)
{
	CLEANUP(strs_done) struct strs warnings = {0};

	control_routes_keep(x->control->view, &x->rollback.routes, spec, &warnings);
	warnings_note(x, spec->name, &warnings);
}
