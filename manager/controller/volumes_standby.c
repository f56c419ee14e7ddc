/*
 * The volumes controller's care of a slot's standby: its node and its copy.
 *
 * Except for a failover, nothing changes while the slot's own node is not ready, because the
 * standby may then have the only copy.
 */
#include "base/clock.h"
#include "base/limits/swarm/volumes.h"
#include "base/str.h"
#include "manager/controller/volumes_impl.h"
#include "manager/quota/quota.h"
#include "model/value/backup_labels.h"
#include "model/value/labels.h"

void standby_reset(struct slot_step *x, bool discard)
{
	struct slot_standby *s = x->d->standby;

	for (size_t i = x->d->leftovers.n; !discard && i-- > 0;)
		if (x->d->leftovers.v[i].kind == LEFTOVER_STANDBY)
			slot_leftover_remove(x->d, &x->d->leftovers.v[i]);
	if (!s)
		return;
	if (discard && s->node && x->d->leftovers.n < LIMIT_SLOT_LEFTOVERS)
		*LIST_ADD(&x->d->leftovers) = (struct slot_leftover){.kind = LEFTOVER_STANDBY,
								     .node = TAKE_PTR(s->node),
								     .copy = TAKE_PTR(s->copy)};
	table_done(&slot_standby_table, s);
}

/* An unsuitable node keeps its copy for as long as there is no better one. */
static void standby_node_step(struct slot_step *x, struct slot_standby *s)
{
	const struct node *n = s->node ? store_node(x->store, s->node) : NULL;
	struct err why = ERR_INIT;
	const char *chosen;

	if (n && quota_permits_node(quota_of_service(x->store, x->svc), n) &&
	    (n->status.state == NODE_READY ? slot_target_check(x->store, x->svc, x->d, n, NULL) == 0
					   : !slot_node_is_lost(x, s->node, LIMIT_STANDBY_DOWN_S)))
		return;
	/* Only the holder's failure ends a lease that may bind it; see result_must_wait(). */
	if (n && n->status.state == NODE_DOWN && s->lease.id &&
	    (s->lease.state == WRITER_LEASE_HELD || !s->lease.error))
		return;
	chosen = slot_target_choose(x, failover_is_automatic(x), &why);
	if (chosen || !n)
		standby_reset(x, true);
	if (!chosen) {
		if (!n)
			s->error = xstrdup(why.msg);
		(void)slot_step_reached(x, x->step->now_ns + STANDBY_RETRY_NS);
		return;
	}
	s->node = xstrdup(chosen);
	s->copy = slot_step_id(x, STANDBY_COPY_PREFIX);
}

void standby_step(struct slot_step *x)
{
	bool wanted = x->svc && strmap_get(&x->svc->spec.labels, STANDBY_LABEL);
	bool ready = node_id_is_ready(x->store, x->d->node);
	struct slot_data *d = x->d;

	if (!wanted && (ready || !x->svc || !store_node(x->store, str_or_empty(d->node)))) {
		standby_reset(x, slot_source_is_intact(x->store, d));
		table_free(&slot_standby_table, TAKE_PTR(d->standby));
	} else if (wanted && !d->standby) {
		d->standby = xcalloc(1, sizeof *d->standby);
	}
	if (!ready) {
		if (wanted)
			failover_step(x, d->standby);
		return;
	}
	if (d->standby &&
	    store_node(x->store, d->node)->description.feature_level < FEATURE_SLOT_DATA)
		str_set(&d->standby->error, "its node runs a version of Shoal that cannot copy "
					    "volumes; upgrade it");
	else if (d->standby && (d->volumes.n || d->standby->node))
		standby_node_step(x, d->standby);
	if (d->standby)
		lease_step(x, d->standby);
}
