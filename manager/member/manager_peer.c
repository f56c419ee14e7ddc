/*
 * Authorises incoming streams.
 *
 * The certificate identifies the peer, and the store decides what it may do.
 */
#include <stdio.h>
#include <string.h>

#include "manager/member/manager_impl.h"
#include "manager/rules/cluster/node_cert.h"
#include "model/wire/session.h"

static bool purpose_is_raft(enum stream_purpose purpose)
{
	return purpose == STREAM_RAFT || purpose == STREAM_SNAPSHOT;
}

static bool purpose_is_managers(enum stream_purpose purpose)
{
	return purpose_is_raft(purpose) || purpose == STREAM_CONTROL;
}

/* A manager that has just joined has no state, so it accepts only Raft streams from managers. */
static int stateless_check(const struct stream_peer *peer, struct err *e)
{
	if (peer->role == CERT_ROLE_MANAGER && purpose_is_raft(peer->purpose))
		return 0;
	return err_set(e, -EAGAIN, "this manager does not have the swarm's state yet");
}

bool manager_peer_is_manager(const struct manager *m, const struct stream_peer *peer)
{
	const struct node *n = store_node(replica_store(m->replica), peer->node_id);

	return n && n->spec.role == ROLE_MANAGER && peer->role == CERT_ROLE_MANAGER;
}

int manager_peer_check(const struct manager *m, const struct stream_peer *peer, struct err *e)
{
	const struct store *store = replica_store(m->replica);
	const struct cluster *cluster = store_cluster(store);
	const struct node *n;

	if (peer->purpose == STREAM_JOIN)
		return 0;
	if (!cluster)
		return stateless_check(peer, e);
	if (store_node_removed(store, peer->node_id))
		return err_set(e, -EACCES, SESSION_REMOVED, peer->node_id);
	n = store_node(store, peer->node_id);
	if (n && (!purpose_is_managers(peer->purpose) || manager_peer_is_manager(m, peer)))
		return 0;
	/*
	 * Our state may predate the current leader's join or promotion. Accept the stream: Raft
	 * will bring us up to date, and it checks membership itself.
	 */
	if (purpose_is_raft(peer->purpose) && peer->role == CERT_ROLE_MANAGER &&
	    (!n || !raft_node_is_current(replica_raft(m->replica))))
		return 0;
	if (!raft_node_is_current(replica_raft(m->replica)))
		return err_set(e, -EAGAIN,
			       "this manager has not caught up and cannot verify node %s yet: try "
			       "again, or use another manager",
			       peer->node_id);
	if (!n)
		return err_set(e, -EACCES, "node %s is not in the swarm", peer->node_id);
	return err_set(e, -EACCES, "node %s is not a manager", peer->node_id);
}

/*
 * Peers whose certificate is outside its validity period
 *
 * This happens if the swarm was powered off for longer than its certificates last, or a clock was
 * wrong. The certificate still proves the peer's identity. The store decides whether the peer is a
 * member and whether this is its latest certificate, since an older one could have been stolen long
 * ago.
 */

/*
 * The log cannot be applied without a leader, and electing one needs the other managers. Until
 * then, trust the nodes that we last knew as managers, for Raft streams only.
 */
static bool is_remembered(struct manager *m, const struct stream_peer *peer)
{
	char address[STREAM_ADDRESS_MAX];

	return peer->role == CERT_ROLE_MANAGER && purpose_is_raft(peer->purpose) &&
	       m->config.address && m->config.address(m->config.arg, peer->node_id, address) == 0;
}

static int older_refuse(const struct stream_peer *peer, struct err *e)
{
	char text[ERR_MSG_MAX];

	(void)snprintf(text, sizeof text, "%s", e->msg);
	return err_set(e, peer->purpose == STREAM_SESSION ? -EACCES : e->code,
		       "%s, and is not the latest one issued to this node: remove the node, then "
		       "make it leave the swarm and join again",
		       text);
}

int manager_expired_peer_check(struct manager *m, const struct stream_peer *peer, struct err *e)
{
	const struct store *store = replica_store(m->replica);
	const struct cluster *cluster = store_cluster(store);
	const struct node *n;

	if (!cluster)
		return is_remembered(m, peer) ? 0 : e->code;
	if (store_node_removed(store, peer->node_id))
		return err_set(e, -EACCES, SESSION_REMOVED, peer->node_id);
	n = store_node(store, peer->node_id);
	if (n && node_cert_counts(n, peer->key_sha256))
		return 0;
	if (!raft_node_is_current(replica_raft(m->replica)) && is_remembered(m, peer))
		return 0;
	if (n)
		return older_refuse(peer, e);
	/*
	 * A removed node is forgotten once its certificate has expired, so an unknown node was
	 * removed. Only the leader can be sure: a follower may not have seen a recent join.
	 */
	if (manager_is_leading(m))
		return err_set(e, -EACCES, SESSION_REMOVED, peer->node_id);
	return e->code;
}
