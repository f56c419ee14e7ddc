/*
 * Validating the labels shoal.backup and shoal.standby against a service. See control_protection.h.
 */
#include "manager/control/control_protection.h"

#include "base/limits/swarm/volumes.h"
#include "base/str.h"
#include "manager/rules/service_sticky.h"
#include "manager/rules/slot_volumes.h"
#include "model/service/mount.h"
#include "model/swarm/service.h"
#include "model/value/backup_labels.h"
#include "model/value/labels.h"

static const char *protection_label(const struct service_spec *spec)
{
	return strmap_get(&spec->labels, BACKUP_LABEL) ? BACKUP_LABEL : STANDBY_LABEL;
}

/* A Compose file need not name the sticky label that these imply, so it would go with them. */
static int removal_check(const struct service *old, const struct service_spec *spec, struct err *e)
{
	if (!old || !labels_protect_volumes(&old->spec.labels) || !service_has_bindings(old) ||
	    strmap_get(&spec->labels, STICKY_LABEL) || !mounts_local_volume(&spec->task))
		return 0;
	return err_set(e, -EINVAL,
		       "without the label %s, service %s would no longer be sticky, and a task "
		       "could start on an empty volume: add the label " STICKY_LABEL
		       "=true, or set it to false if that is intended",
		       protection_label(&old->spec), spec->name);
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
		bool volume = mount_is_local_volume(m), left = volume || mount_stores_data(m);

		LIST_EACH (other, &spec->task.container->mounts)
			if (volume && mount_is_local_volume(other) && !other->read_only &&
			    strcmp(other->source, m->source) == 0)
				left = false;
		if (left && str_is_set(m->source))
			*LIST_ADD(&c->answer->warnings) = xasprintf(
				"the label %s of service %s does not cover the %s %.200s: only "
				"writable local volumes are copied",
				protection_label(spec), spec->name,
				volume ? "read-only volume" : "bind mount", m->source);
	}
}

int control_protection_check(struct control *c, const struct service *old,
			     const struct service_spec *spec, struct err *e)
{
	struct strmap volumes = {0};

	if (!labels_protect_volumes(&spec->labels))
		return removal_check(old, spec, e);
	if (slot_volumes_read(&(struct service){.spec = *spec}, 1, &volumes, e) < 0)
		return err_wrap(e, "service %s cannot have the label %s", spec->name,
				protection_label(spec));
	strmap_done(&volumes);
	if (label_is(&spec->labels, STANDBY_FAILOVER_LABEL, "auto") &&
	    (label_is(&spec->labels, STICKY_OVERLAP_LABEL, "true") ||
	     update_starts_first(spec->update) || update_starts_first(spec->rollback)))
		return err_set(
			e, -EINVAL,
			"label " STANDBY_FAILOVER_LABEL ": auto needs one writer at a time; "
			"use the order stop-first, and remove the label " STICKY_OVERLAP_LABEL);
	if (slots_limit_check(c->view, old, spec, e) < 0)
		return -EINVAL;
	uncopied_mounts_warn(c, spec);
	if (strmap_get(&spec->labels, BACKUP_LABEL) && !store_repository(c->view))
		*LIST_ADD(&c->answer->warnings) =
			xasprintf("service %s is not backed up until an admin sets the swarm's "
				  "repository with `shoal backup enable`",
				  spec->name);
	return 0;
}
