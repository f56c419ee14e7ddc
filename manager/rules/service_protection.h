/*
 * The rules that keep a change of a service from weakening the protection of its volumes.
 *
 * A retention is *delayed* while the service has a struct retention_delay: none of its snapshots
 * is removed. See "Protection" in docs/design/volumes.md.
 */
#pragma once

#include "manager/store/store_index.h"
#include "model/swarm/retention_delay.h"
#include "model/swarm/service.h"

/* Returns whether `to`, as the spec of `svc`, has data for backups or a standby copy. */
bool service_spec_can_protect(const struct service *svc, const struct service_spec *to);
/*
 * Gives `to`, the target of a rollback, at least the protection of `from`, and removes the settings
 * that would make it invalid. Returns false, and changes nothing, if `to` is not weaker or has no
 * data.
 */
bool service_protection_keep(const struct service *from, struct service_spec *to);
/* Returns whether the first slots of both services write to a common local volume. */
bool services_share_volume(const struct service_spec *a, const struct service_spec *b);

/*
 * Begins, restarts or ends a service's `delay` when it changes from `before`, which is NULL
 * for a new service. `by_admin` is false for a scoped token, a commit and any rollback.
 */
void retention_delay_update(struct retention_delay **delay, const struct service *before,
			    const struct service *after, bool by_admin);
/* Makes the delay last its full time from now. */
void retention_delay_begin(struct retention_delay *d);
/* Starts a search for retention_delayed_next(). */
void retention_delayed_start(struct store_search *w, const struct store *s);
/* Returns the next service whose retention is delayed, or NULL. */
const struct service *retention_delayed_next(struct store_search *w);
