/*
 * Automatic failover: when the leader requests a slot's writer lease, and when it starts the slot
 * on its standby's copy. docs/design/volumes.md describes the protocol, and lease.pml models it.
 */
#include <inttypes.h>

#include "base/clock.h"
#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/volumes.h"
#include "base/str.h"
#include "manager/audit/audit_log.h"
#include "manager/controller/volumes_impl.h"
#include "model/value/backup_labels.h"
#include "model/value/labels.h"

bool failover_is_automatic(const struct slot_step *x)
{
	return label_is(&x->svc->spec.labels, STANDBY_FAILOVER_LABEL, "auto");
}

bool quorum_needs_node(const struct store *s, const char *node)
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

void lease_step(struct slot_step *x, struct slot_standby *s)
{
	const char *needed = NULL;

	if (!failover_is_automatic(x) || !s->taken) {
		table_done(&writer_lease_table, &s->lease);
		return;
	}
	if (quorum_needs_node(x->store, s->node))
		needed = s->node;
	else if (quorum_needs_node(x->store, x->d->node))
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

void failover_step(struct slot_step *x, struct slot_standby *s)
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
		(void)slot_step_reached(x, x->step->now_ns + STANDBY_RETRY_NS);
		return;
	}
	id = slot_step_id(x, "");
	slot_operation_begin(x->d, OPERATION_FAILOVER, id, s->node, x->step->now_ns)->automatic =
		true;
	failover_audit(x, s);
	decision_log(x->step, &x->svc->o, "fails a slot over to node %s", s->node);
}
