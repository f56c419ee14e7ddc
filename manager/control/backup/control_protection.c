/*
 * The labels shoal.backup and shoal.standby in requests for services. See control_protection.h.
 */
#include "manager/control/backup/control_protection.h"

#include "base/limits/swarm/volumes.h"
#include "base/str.h"
#include "manager/access/access.h"
#include "manager/rules/backup/service_protection.h"
#include "manager/rules/backup/slot_paths.h"
#include "manager/rules/backup/slot_protection.h"
#include "manager/rules/stack/stack_state.h"
#include "manager/rules/volumes/service_sticky.h"
#include "manager/rules/volumes/slot_volumes.h"
#include "model/service/mount.h"
#include "model/service/service_data.h"
#include "model/swarm/service.h"
#include "model/value/backup/backup_labels.h"
#include "model/value/backup/protection.h"

#define STACK_IMAGE_LABEL "com.docker.stack.image"

/* ---- Validation ---- */

static const char *protection_label(const struct service_spec *spec)
{
	return labels_ask_for(&spec->labels, BACKUP_LABEL) ? BACKUP_LABEL : STANDBY_LABEL;
}

/* Refuses labels that would have no effect, because the service cannot have such copies. */
static int placement_check(const struct service_spec *spec, struct err *e)
{
	const struct strmap *labels = &spec->labels;
	const char *name = labels_configure_backups(labels)        ? BACKUP_LABEL
			   : labels_ask_for(labels, STANDBY_LABEL) ? STANDBY_LABEL
								   : NULL;

	if (name && !spec->mode.replicated && !spec->mode.replicated_job)
		return err_set(e, -EINVAL,
			       "label %s: only replicated services and jobs have backups and "
			       "standby copies",
			       name);
	if (name && strmap_get(labels, STICKY_LABEL) && !label_is(labels, STICKY_LABEL, "true"))
		return err_set(e, -EINVAL,
			       "label %s: with " STICKY_LABEL "=%s, a task could start on an empty "
			       "volume, which would then replace the good copies; remove one of "
			       "these labels",
			       name, strmap_get(labels, STICKY_LABEL));
	return 0;
}

static int failover_check(const struct store *s, const struct service *old,
			  const struct service_spec *spec, struct err *e)
{
	const struct service as = {.spec = *spec, .facts = old ? old->facts : NULL};
	const struct cluster *cluster = store_cluster(s);

	if (!label_is(&spec->labels, STANDBY_FAILOVER_LABEL, "auto") ||
	    label_is(&spec->labels, STANDBY_LABEL, PROTECTION_OFF))
		return 0;
	/* A service keeps the label if the swarm's standby is turned off later. */
	if (!strmap_get(&spec->labels, STANDBY_LABEL) &&
	    !(cluster && cluster->spec.standby && cluster->spec.standby->interval) &&
	    !(old && label_is(&old->spec.labels, STANDBY_FAILOVER_LABEL, "auto") &&
	      !strmap_get(&old->spec.labels, STANDBY_LABEL)))
		return err_set(e, -EINVAL,
			       "the label " STANDBY_FAILOVER_LABEL " has no effect without the "
			       "label " STANDBY_LABEL " or `shoal swarm update --standby`");
	if (service_allows_two_writers(&as))
		return err_set(
			e, -EINVAL,
			"label " STANDBY_FAILOVER_LABEL ": auto needs one writer at a time; "
			"use the order stop-first, and remove the label " STICKY_OVERLAP_LABEL);
	return 0;
}

/* Slots that are added in other ways, such as by autoscaling, get a problem instead. */
static int slots_limit_check(const struct store *s, const struct service *old,
			     const struct service_spec *spec, struct err *e)
{
	uint64_t replicas = service_replicas(spec), others = store_count(s, KIND_SLOT_DATA);

	if (old && labels_protect_volumes(&old->spec.labels) &&
	    replicas <= service_replicas(&old->spec))
		return 0;
	for (const struct slot_data *d = NULL; old && (d = store_slot_data_next(s, old->o.id, d));)
		others -= d->slot <= replicas;
	if (others + replicas <= LIMIT_DATA_SLOTS)
		return 0;
	return err_set(
		e, -EINVAL,
		"label %s: at most %u slots of a swarm can have backups, standby copies or "
		"recent moves; use fewer replicas, or remove such labels from other services",
		protection_label(spec), LIMIT_DATA_SLOTS);
}

static void uncopied_mounts_warn(struct control *c, const struct service_spec *spec)
{
	LIST_EACH (m, &spec->task.container->mounts) {
		bool volume = mount_is_local_volume(m),
		     left = volume ||
			    (mount_stores_data(m) && labels_ask_for(&spec->labels, STANDBY_LABEL));

		LIST_EACH (other, &spec->task.container->mounts)
			if (volume && mount_is_local_volume(other) && !other->read_only &&
			    strcmp(other->source, m->source) == 0)
				left = false;
		if (left && str_is_set(m->source))
			*LIST_ADD(&c->answer->warnings) = xasprintf(
				"the label %s of service %s does not cover the %s %.200s: only "
				"writable local volumes are copied",
				volume ? protection_label(spec) : STANDBY_LABEL, spec->name,
				volume ? "read-only volume" : "bind mount", m->source);
	}
}

/* Completes the reason in `e`. The managers learn of an image's VOLUME only from a task. */
static int label_refuse(const struct service *svc, const char *label, struct err *e)
{
	const struct err why = *e;

	return err_set(e, why.code, "service %s cannot have the label %s: %s%s", svc->spec.name,
		       label, why.msg,
		       service_data_mount(svc)
			       ? ""
			       : ". If its data is in an unnamed volume, give that a name, or add "
				 "the label once a task has written to it");
}

void control_protection_prepare(const struct control *c, struct service_spec *spec)
{
	if (labels_protect_volumes(&spec->labels) && spec->mode.replicated &&
	    !strmap_get(&spec->labels, STICKY_LABEL) &&
	    control_feature_check(c->view, FEATURE_DATA_DEFAULTS, "", NULL) < 0)
		strmap_set(&spec->labels, STICKY_LABEL, "true");
}

int control_protection_check(struct control *c, const struct service *old,
			     const struct service_spec *spec, struct err *e)
{
	struct service as = {.spec = *spec, .facts = old ? old->facts : NULL};
	const struct bindings *kept;
	struct strmap volumes = {0};

	if (!labels_mention_protection(&spec->labels))
		return 0;
	if (!old && (kept = service_bindings_find(c->view, spec)))
		as.facts = kept->facts;
	if (placement_check(spec, e) < 0 || failover_check(c->view, old, spec, e) < 0)
		return -EINVAL;
	if (!labels_protect_volumes(&spec->labels))
		return 0;
	if (labels_ask_for(&spec->labels, STANDBY_LABEL) &&
	    slot_volumes_read(&as, 1, &volumes, e) < 0)
		return label_refuse(&as, STANDBY_LABEL, e);
	if (!volumes.n && slot_backup_data_read(&as, 1, &volumes, e) < 0)
		return label_refuse(&as, BACKUP_LABEL, e);
	strmap_done(&volumes);
	if (slots_limit_check(c->view, old, spec, e) < 0)
		return -EINVAL;
	uncopied_mounts_warn(c, spec);
	if (labels_ask_for(&spec->labels, BACKUP_LABEL) && !store_repository(c->view))
		*LIST_ADD(&c->answer->warnings) =
			xasprintf("service %s is not backed up until an admin sets the swarm's "
				  "repository with `shoal backup enable`",
				  spec->name);
	return 0;
}

/* ---- Rollbacks ---- */

/* Returns whether the specs are equal, apart from what the leader adds to a request. */
static bool specs_match(const struct store *view, const struct service_spec *a,
			const struct service_spec *b)
{
	struct service_spec left, right;
	bool ret;

	stack_service_declared(view, &(struct service){.spec = *a}, &left);
	stack_service_declared(view, &(struct service){.spec = *b}, &right);
	left.routes_added = right.routes_added;
	ret = table_equal(&service_spec_table, &left, &right);
	table_done(&service_spec_table, &left);
	table_done(&service_spec_table, &right);
	return ret;
}

/*
 * Clients before API 1.28 and some SDKs roll back by sending the previous spec. Docker's also asks
 * for that spec's credentials. Without this mark, an update that changes only labels or that may
 * come from a stack's file counts as deliberate.
 */
bool control_update_is_rollback(const struct control *c, const struct service *s,
				const struct control_request *r)
{
	const struct service_spec *spec = r->service;

	if (c->stack || !spec || !spec->task.container || !s->previous_spec)
		return false;
	if (!r->update.auth_before &&
	    (strmap_get(&spec->labels, STACK_IMAGE_LABEL) ||
	     table_equal(&task_spec_table, &s->spec.task, &s->previous_spec->task)))
		return false;
	return specs_match(c->view, spec, s->previous_spec);
}

bool control_protection_is_undone(const struct control *c, const struct service *s,
				  const struct control_request *r)
{
	return !c->stack && r->service && labels_are_weaker(&s->spec.labels, &r->service->labels) &&
	       control_update_is_rollback(c, s, r);
}

void control_protection_keep(const struct service *from, struct service_spec *to,
			     struct strs *warnings)
{
	auto_buf names = BUF_INIT(SIZE_MAX);

	for (const struct label *l = label_table; l->name; l++)
		if (label_is_weaker(l, &from->spec.labels, &to->labels))
			(void)buf_addf(&names, "%s%s", names.len ? ", " : "", l->name);
	if (service_protection_keep(from, to))
		*LIST_ADD(warnings) = xasprintf(
			"service %s keeps its protection (%s), because a rollback never weakens "
			"backups or standby copies: change the labels with an update",
			to->name, buf_text(&names));
}

/* ---- Deployments ---- */

void control_protection_redeploy(struct control *c, const struct service *s,
				 const struct control_request *r, struct service_spec *spec)
{
	auto_buf names = BUF_INIT(SIZE_MAX);
	struct strmap labels = {0};

	if ((!c->stack && (r->edits_stored || !strmap_get(&spec->labels, STACK_IMAGE_LABEL))) ||
	    !spec->task.container || !labels_are_weaker(&s->spec.labels, &spec->labels) ||
	    !service_spec_can_protect(s, spec) ||
	    service_sticky_mode(&(struct service){.spec = *spec, .facts = s->facts}) !=
		    STICKY_ALWAYS)
		return;
	LIST_EACH (entry, &spec->labels)
		strmap_set(&labels, entry->key, entry->value);
	labels_omitted_keep(&s->spec.labels, &spec->labels);
	LIST_EACH (entry, &spec->labels)
		if (!strmap_get(&labels, entry->key))
			(void)buf_addf(&names, "%s%s", names.len ? ", " : "", entry->key);
	strmap_done(&labels);
	if (names.len)
		*LIST_ADD(&c->answer->warnings) = xasprintf(
			"service %s keeps labels that its file lacks (%s): add them to the file, "
			"or remove them with `shoal service update --label-rm`",
			spec->name, buf_text(&names));
}

/* ---- Weaker labels ---- */

/* Returns how a weaker label has changed, as the predicate of a sentence. The caller frees it. */
static char *weakening_describe(const struct label *l, const struct strmap *from,
				const struct strmap *to)
{
	const char *was = label_text(from, l->name), *is = label_text(to, l->name);

	if (!is)
		return xstrdup(str_same(l->name, BACKUP_LABEL)
				       ? "is removed, so its default applies"
				       : "is removed");
	if (!was)
		return xasprintf("is set to \"%.80s\"", is);
	if (str_same(was, is))
		return xstrdup("covers less time with the new schedule");
	return xasprintf("changes from \"%.80s\" to \"%.80s\"%s", was, is,
			 strmap_get(to, l->name) ? "" : ", its default");
}

static void weakening_warn(const struct strmap *from, const struct service *s, bool append_only,
			   struct strs *warnings)
{
	for (const struct label *l = label_table; l->name; l++) {
		auto_free char *how = NULL, *effect = NULL;

		if (!label_is_weaker(l, from, &s->spec.labels))
			continue;
		how = weakening_describe(l, from, &s->spec.labels);
		if (l->protects == LABEL_PROTECTS_IF_KEPT_LONGER && append_only)
			effect = xstrdup(
				"; Shoal removes no snapshots while the repository is append-only");
		else if (l->protects == LABEL_PROTECTS_IF_KEPT_LONGER)
			effect = xstrdup(
				s->retention_start
					? "; it applies only to new snapshots, because only "
					  "an admin can shorten the retention of existing ones"
					: "; older snapshots are removed from now on");
		*LIST_ADD(warnings) =
			xasprintf("the volumes of service %s lose protection: the label %s %s%s",
				  s->spec.name, l->name, how, str_or_empty(effect));
	}
}

static void successor_warn(const struct service_spec *removed, const struct service_spec *user,
			   struct strs *warnings)
{
	for (const struct label *l = label_table; l->name; l++)
		if (label_is_weaker(l, &removed->labels, &user->labels))
			*LIST_ADD(warnings) = xasprintf(
				"the volumes of service %s lose protection: the label %s is "
				"missing or weaker than on the removed service that used them",
				user->name, l->name);
}

void control_protection_removed_warn(const struct store *view, const struct access_token *token,
				     const struct service_spec *removed, struct strs *warnings)
{
	const struct service *svc, *user = NULL;
	struct store_walk w;

	if (!labels_protect_volumes(&removed->labels))
		return;
	for (store_walk_kind(&w, view, KIND_SERVICE); (svc = store_walk_next(&w));) {
		if (svc->pending_delete || svc->one_off || !access_sees(token, view, &svc->o) ||
		    !services_share_volume(removed, &svc->spec))
			continue;
		if (!labels_are_weaker(&removed->labels, &svc->spec.labels))
			return;
		if (!user || labels_protect_volumes(&svc->spec.labels))
			user = svc;
	}
	if (user)
		successor_warn(removed, &user->spec, warnings);
}

/* Docker's client renames a service with two requests. The old one remains while its tasks stop. */
static void predecessors_warn(struct control *c, const struct service_spec *spec, const char *label)
{
	const struct service *svc;
	struct store_search w;

	store_search_start(&w, c->view, store_range_label(KIND_SERVICE, INDEX_LABEL, label));
	while ((svc = store_search_next(&w)))
		if (svc->pending_delete && str_same(protection_label(&svc->spec), label) &&
		    access_sees(c->token, c->view, &svc->o) &&
		    services_share_volume(&svc->spec, spec))
			successor_warn(&svc->spec, spec, &c->answer->warnings);
}

void control_protection_changed(struct control *c, const struct service *old, struct service *s,
				bool rollback)
{
	const struct strmap *before = old ? &old->spec.labels : &(struct strmap){0};
	const struct swarm_repository *repository = store_repository(c->view);
	bool append_only = repository && repository_is_append_only(repository);

	retention_start_update(c->view, &s->retention_start, old, s,
			       !rollback && !c->commit && !access_is_scoped(c->token));
	/* If the admin's retention is shorter, weakening_warn() describes the same effect. */
	if (old && old->retention_start && !s->retention_start && !append_only &&
	    service_wants_backups(s) && !retention_is_shorter(before, &s->spec.labels))
		*LIST_ADD(&c->answer->warnings) = xasprintf(
			"the retention of service %s now applies to all of its snapshots, "
			"also to any from before a token or a commit had set it",
			s->spec.name);
	if (old && labels_are_weaker(before, &s->spec.labels) &&
	    (labels_protect_volumes(before) || store_slot_data_next(c->view, old->o.id, NULL)))
		weakening_warn(before, s, append_only, &c->answer->warnings);
	if (old || c->stack || !mounts_local_volume(&s->spec.task))
		return;
	predecessors_warn(c, &s->spec, BACKUP_LABEL);
	predecessors_warn(c, &s->spec, STANDBY_LABEL);
}
