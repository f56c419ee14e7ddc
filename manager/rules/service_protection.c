/*
 * Keeping protection across rollbacks, and delaying a shorter retention. See service_protection.h.
 */
#include "manager/rules/service_protection.h"

#include "base/limits/swarm/repository.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/rules/slot_paths.h"
#include "manager/rules/slot_protection.h"
#include "manager/rules/slot_volumes.h"
#include "model/service/service_data.h"
#include "model/swarm/deployment.h"
#include "model/value/backup_labels.h"
#include "model/value/protection.h"

/* ---- Rollbacks ---- */

static bool spec_volumes_read(const struct service_spec *spec, struct strmap *ret)
{
	return slot_backup_data_read(&(struct service){.spec = *spec}, 1, ret, NULL) == 0;
}

static void order_stop_first(struct update_config *config)
{
	if (config && update_starts_first(config))
		str_set(&config->order, "stop-first");
}

bool service_spec_can_protect(const struct service *svc, const struct service_spec *to)
{
	const struct service as = {.spec = *to, .facts = svc->facts};

	return service_has_slots(&as) && service_data_mount(&as);
}

bool service_protection_keep(const struct service *from, struct service_spec *to)
{
	if (!labels_are_weaker(&from->spec.labels, &to->labels) ||
	    service_sticky_mode(from) != STICKY_ALWAYS || !service_spec_can_protect(from, to))
		return false;
	labels_protection_keep(&from->spec.labels, &to->labels);
	if (strmap_get(&to->labels, STICKY_LABEL) ||
	    label_is(&from->spec.labels, STICKY_LABEL, "true"))
		strmap_set(&to->labels, STICKY_LABEL, "true");
	if (canary_count(&to->labels, 1))
		label_remove_with_dependents(&to->labels, CANARY_LABEL);
	if (label_is(&to->labels, STANDBY_FAILOVER_LABEL, "auto")) {
		strmap_remove(&to->labels, STICKY_OVERLAP_LABEL);
		order_stop_first(to->update);
		order_stop_first(to->rollback);
	}
	return true;
}

bool services_share_volume(const struct service_spec *a, const struct service_spec *b)
{
	CLEANUP(strmap_done) struct strmap ours = {0}, theirs = {0};

	if (spec_volumes_read(b, &theirs) && spec_volumes_read(a, &ours))
		LIST_EACH (volume, &ours)
			if (strmap_get(&theirs, volume->key))
				return true;
	return false;
}

/* ---- Delays ---- */

/* The leader counts the hours of all delays together, so the first one may be incomplete. */
void retention_delay_begin(struct retention_delay *d)
{
	d->hours = LIMIT_RETENTION_DELAY_H + 1;
}

/* Returns whether the labels, which have backups, need the delay `d` no longer. */
static bool delay_is_over(const struct retention_delay *d, const struct strmap *old,
			  const struct strmap *labels, bool by_admin)
{
	if (by_admin &&
	    !str_same(strmap_get(old, BACKUP_KEEP_LABEL), strmap_get(labels, BACKUP_KEEP_LABEL)))
		return true;
	return d->before.n && !retention_is_shorter(&d->before, labels);
}

/* A service's tasks may yet report unnamed volumes, to which its labels would then apply. */
static bool service_may_expire_snapshots(const struct service *svc)
{
	return svc && (service_wants_backups(svc) || labels_configure_backups(&svc->spec.labels));
}

void retention_delay_update(struct retention_delay **delay, const struct service *before,
			    const struct service *after, bool by_admin)
{
	bool had = service_may_expire_snapshots(before), has = service_may_expire_snapshots(after);
	const struct strmap *old = had ? &before->spec.labels : NULL, *labels = &after->spec.labels;
	struct retention_delay *d = *delay;

	if (!had || !has || (d && delay_is_over(d, old, labels, by_admin))) {
		table_free(&retention_delay_table, d);
		/* Such a delay begins only if the leader finds earlier snapshots. */
		*delay = has && !had && !by_admin ? xcalloc(1, sizeof **delay) : NULL;
		return;
	}
	if (by_admin || !retention_is_shorter(old, labels))
		return;
	if (!d) {
		d = *delay = xcalloc(1, sizeof *d);
		if (strmap_get(old, BACKUP_LABEL))
			strmap_set(&d->before, BACKUP_LABEL, strmap_get(old, BACKUP_LABEL));
		strmap_set(&d->before, BACKUP_KEEP_LABEL, label_text(old, BACKUP_KEEP_LABEL));
	}
	if (d->before.n || d->hours)
		retention_delay_begin(d);
}

void retention_delayed_start(struct store_search *w, const struct store *s)
{
	store_search_start(w, s, store_range_all(KIND_SERVICE, INDEX_DELAYED));
}

const struct service *retention_delayed_next(struct store_search *w)
{
	return store_search_next(w);
}
