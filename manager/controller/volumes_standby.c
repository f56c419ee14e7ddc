/*
 * The volumes controller's care of a slot's standby: its node, its lease and automatic failovers.
 *
 * Except for a failover, nothing changes while the slot's own node is not ready, because the
 * standby may then have the only copy.
 */
#include <inttypes.h>

#include "base/clock.h"
#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/volumes.h"
#include "base/str.h"
#include "manager/audit/audit_log.h"
#include "manager/controller/volumes_impl.h"
#include "manager/quota/quota.h"
#include "model/value/backup_labels.h"
#include "model/value/labels.h"

#define CHOOSE_AGAIN_NS (30 * NS_PER_SEC) /* other tasks may have made room by then */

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

static bool failover_is_automatic(const struct slot_step *x)
{
	return label_is(&x->svc->spec.labels, STANDBY_FAILOVER_LABEL, "auto");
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
		(void)slot_step_reached(x, x->step->now_ns + CHOOSE_AGAIN_NS);
		return;
	}
	s->node = xstrdup(chosen);
	s->copy = slot_step_id(x, STANDBY_COPY_PREFIX);
}

/* Returns whether the other managers that are up could not elect a leader without the node. */
static bool quorum_needs(const struct store *s, const char *node)
{
	size_t managers = 0, others = 0;
	const struct node *n;
	struct store_walk w;

	if (!store_node(s, node)->manager)
		return false;
	for (store_walk_kind(&w, s, KIND_NODE); (n = store_walk_next(&w));) {
		managers += n->manager != NULL;
		others += n->manager && n->status.state != NODE_DOWN && !str_same(n->o.id, node);
	}
	return others <= managers / 2;
}

static void lease_step(struct slot_step *x, struct slot_standby *s)
{
	const char *needed = NULL;

	if (!failover_is_automatic(x) || !s->taken) {
		table_done(&writer_lease_table, &s->lease);
		return;
	}
	if (quorum_needs(x->store, s->node))
		needed = s->node;
	else if (quorum_needs(x->store, x->d->node))
		needed = x->d->node;
	if (needed) {
		table_done(&writer_lease_table, &s->lease);
		s->lease.error = xasprintf("the swarm would lose its quorum together with node "
					   "%.64s; run three managers, or keep the task and its "
					   "standby on workers",
					   node_id_name(x->store, needed));
	} else if (!s->lease.id && node_id_is_ready(x->store, s->node) &&
		   slot_step_elapsed(x, s->lease.failed, LIMIT_ORDER_RETRY_S)) {
		s->lease.state = WRITER_LEASE_REQUESTED;
		s->lease.id = slot_step_id(x, "");
	}
}

/* Adds the audit record to the batch of the decision, as a client's request would. */
static void failover_audit(const struct slot_step *x, const struct slot_standby *s)
{
	char id[AUDIT_ID_LEN + 1], taken[TIME_TEXT_MAX], operation[] = "ServiceFailover";
	int64_t now = x->step->now_ns;
	struct audit_record r = {.o = {.id = id, .created = now, .updated = now},
				 .caller = {.kind = CALLER_SWARM, .operation = operation},
				 .object = x->d->service_name,
				 .object_id = x->d->o.id,
				 .status = 200};

	time_format(s->taken - s->taken % NS_PER_SEC, taken);
	r.detail = xasprintf("automatic, slot %" PRIu64 " to node %s, copy from %s", x->d->slot,
			     s->node, taken);
	audit_id(AUDIT_SWARM, now, store_version(x->store) * LIMIT_BATCH + x->step->out->n, id);
	audit_log_add(x->store, AUDIT_SWARM, &r, 1, now, x->step->out);
	free(r.detail);
}

static void failover_step(struct slot_step *x, struct slot_standby *s)
{
	auto_free char *id = NULL;
	struct err why = ERR_INIT;

	if (!failover_is_automatic(x) || s->lease.state != WRITER_LEASE_HELD || !s->lease.lapsed ||
	    !slot_node_is_lost(x, x->d->node, 0))
		return;
	if (s->lease.lapsed - s->taken > standby_max_age_ns(&x->svc->spec.labels))
		(void)err_set(&why, -ESTALE, "the standby copy is too old");
	else if (s->obstacle)
		(void)err_set(&why, -EINVAL, "%s", s->obstacle);
	else
		(void)slot_target_fits(x, s->node, &why);
	str_set(&s->lease.error, why.code ? why.msg : NULL);
	if (why.code) {
		(void)slot_step_reached(x, x->step->now_ns + CHOOSE_AGAIN_NS);
		return;
	}
	id = slot_step_id(x, "");
	slot_operation_begin(x->d, OPERATION_FAILOVER, id, s->node, x->step->now_ns)->automatic =
		true;
	failover_audit(x, s);
	decision_log(x->step, &x->svc->o, "fails a slot over to node %s", s->node);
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
