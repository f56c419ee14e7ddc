/*
 * The node's swarm status in `info` and `_ping`.
 *
 * Swarm.Error holds a single message, so the order of the checks here decides which problem an
 * operator sees first.
 */
#include "base/mem.h"
#include "node/swarm_impl.h"

/* Converts the known managers to the API's form. The list is valid until the next call. */
static void peers_fill(struct swarm *s)
{
	s->peers = xreallocarray(s->peers, s->state.managers.n, sizeof *s->peers);
	for (size_t i = 0; i < s->state.managers.n; i++)
		s->peers[i] = (struct swarm_peer){.node = s->state.managers.v[i].node,
						  .addr = s->state.managers.v[i].addr};
}

static const char *manager_trouble(const struct swarm *s)
{
	if (manager_duplicate_trouble(s->manager))
		return manager_duplicate_trouble(s->manager);
	if (s->dir_is_clone && swarm_is_sole_manager(s) &&
	    store_count(swarm_store(s), KIND_NODE) > 1)
		return "this manager runs from a copy of its directory, so it does not contact the "
		       "other nodes. If the original is permanently gone and they do not reconnect "
		       "on their own, run `shoal swarm recover --force`";
	return manager_clock_trouble(s->manager);
}

/* Returns the node's most important problem, or NULL if it is healthy. */
static const char *trouble_of(struct swarm *s)
{
	if (s->phase == SWARM_ACTIVE && s->refused.code == SESSION_DUPLICATE)
		return s->refused.msg;
	if (s->error.code)
		return s->error.msg;
	if (s->listen_err.code)
		return s->listen_err.msg;
	if (s->phase != SWARM_ACTIVE)
		return NULL;
	if (s->state.removed)
		return "this node was removed from the swarm, and has stopped its tasks: run "
		       "`swarm "
		       "leave` on it";
	if (swarm_rival_trouble(s))
		return s->rival.why.msg;
	if (s->lock.trouble.code)
		return s->lock.trouble.msg;
	if (s->role_suspect.code)
		return s->role_suspect.msg;
	if (s->cert_invalid.code && s->refused.code != -EACCES)
		return s->cert_invalid.msg;
	if (!s->manager && s->refused.code)
		return s->refused.msg;
	if (s->disk && raft_disk_check_space(s->disk, &s->stuck) < 0)
		return s->stuck.msg;
	if (s->manager && !manager_leader(s->manager) &&
	    manager_readable(s->manager, &s->stuck) < 0)
		return s->stuck.msg;
	if (s->missing.code)
		return s->missing.msg;
	return s->manager ? manager_trouble(s) : NULL;
}

void swarm_status_get(void *arg, struct swarm_status *ret)
{
	static const char *const names[] = {
		[SWARM_INACTIVE] = "inactive", [SWARM_STARTING] = "pending",
		[SWARM_ACTIVE] = "active",     [SWARM_LEAVING] = "active",
		[SWARM_DAMAGED] = "error",     [SWARM_LOCKED] = "locked",
	};
	struct swarm *s = arg;

	ret->local_state = names[s->phase];
	ret->error = trouble_of(s);
	ret->manager = s->phase != SWARM_INACTIVE && s->state.role == ROLE_MANAGER;
	if (s->phase != SWARM_ACTIVE)
		return;
	peers_fill(s);
	ret->node = s->state.node;
	ret->addr = s->state.data_addr;
	ret->managers = s->peers;
	ret->n_managers = s->state.managers.n;
}

const char *swarm_ping(struct swarm *s)
{
	switch (s->phase) {
	case SWARM_INACTIVE:
		return "inactive";
	case SWARM_STARTING:
		return "pending";
	case SWARM_DAMAGED:
		return "error";
	case SWARM_LOCKED:
		return "locked";
	default:
		return s->manager ? "active/manager" : "active/worker";
	}
}
