/*
 * Requests that replace a slot's data with an earlier copy: restores and failovers.
 *
 * They only record what is wanted; manager/controller/volumes.c carries it out. See
 * docs/design/volumes.md.
 */
#include "base/str.h"
#include "manager/control/control_volumes_impl.h"
#include "manager/rules/service_sticky.h"
#include "model/swarm/service.h"

static int restore_build(struct slot_request *x, struct err *e)
{
	struct slot_operation *op;
	const char *to = NULL;

	if (!str_is_set(x->r->snapshot) || strlen(x->r->snapshot) != ID_HOST_LEN ||
	    strspn(x->r->snapshot, "0123456789abcdef") != ID_HOST_LEN)
		return err_set(e, -EINVAL, "the request lacks the full ID of a snapshot");
	if (repository_need(x->c->view, e) < 0 || slot_is_free(x, e) < 0 || jobs_check(x, e) < 0 ||
	    target_find(x, &to, e) < 0)
		return e->code;
	if (to ? !str_same(to, x->d->node)
	       : target_check(x, store_node(x->c->view, str_or_empty(x->d->node)), NULL) < 0)
		departure_warn(x);
	else if (users_check(x, e) < 0)
		return e->code;
	op = slot_operation_begin(x->d, OPERATION_RESTORE, x->id, to, x->c->now_ns);
	op->snapshot = xstrdup(x->r->snapshot);
	op->taken = x->r->taken;
	return 0;
}

int control_slot_restore(struct control *c, const struct control_request *r, struct err *e)
{
	return request_build(c, r, "restore", false, restore_build, e);
}

static int failover_build(struct slot_request *x, struct err *e)
{
	const struct slot_standby *standby = x->d->standby;
	const struct store *s = x->c->view;

	if (!standby || !standby->node || !standby->taken)
		return err_set(
			e, -EINVAL,
			"it has no complete standby copy; `shoal backup ls` shows whether it "
			"can be restored from a backup");
	if (slot_is_free(x, e) < 0 || target_check(x, store_node(s, standby->node), e) < 0)
		return e->code;
	if (node_id_is_ready(s, x->d->node) && !x->r->force)
		return err_set(e, -EINVAL, "its node %.64s is ready, %s, use --force",
			       node_id_name(s, x->d->node),
			       slot_has_lost_volume(s, sticky_slot_find(x->svc->sticky, x->d->slot))
				       ? "but has lost a volume; to use the copy in place of all "
					 "its volumes"
				       : "so `shoal service move` would lose nothing; to give up "
					 "the newer data");
	departure_warn(x);
	(void)slot_operation_begin(x->d, OPERATION_FAILOVER, x->id, standby->node, x->c->now_ns);
	return 0;
}

int control_slot_failover(struct control *c, const struct control_request *r, struct err *e)
{
	return request_build(c, r, "fail over", false, failover_build, e);
}
