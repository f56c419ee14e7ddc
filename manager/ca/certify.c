/*
 * Issues certificates under the state in the store; see certify.h.
 */
#include "manager/ca/certify.h"

#include <string.h>

#include "base/mem.h"
#include "manager/ca/ca.h"
#include "model/swarm/trust.h"

#define CLUSTER_PORT 2377

struct issuing *certify(struct manager *m, struct issue_request r)
{
	r.world = manager_world(m);
	r.transport = manager_ca_transport(m);
	r.cluster = store_cluster(manager_store(m));
	return issue_begin(&r);
}

int certify_self(struct manager *m, const char *csr, const char *node, uint64_t raft_id,
		 struct session_cert *ret, struct err *e)
{
	const struct cluster *cluster = store_cluster(manager_store(m));
	const struct node *n = store_node(manager_store(m), node);
	struct cert_request what = {.node_id = node, .role = CERT_ROLE_MANAGER};
	int rc = manager_readable(m, e);

	if (rc < 0)
		return rc;
	if (!n || n->spec.role != ROLE_MANAGER || !n->manager || n->manager->raft_id != raft_id)
		return err_set(e, -EAGAIN,
			       "the swarm does not list this node as a manager with this Raft ID");
	what.cluster_id = cluster->o.id;
	what.now_ns = world_wall_ns(manager_world(m));
	what.life_ns = cluster->spec.ca.node_cert_expiry;
	rc = ca_cluster_issue(cluster, csr, &what, &ret->cert, e);
	if (rc == 0)
		ret->roots = trust_roots(cluster);
	return rc;
}

uint64_t certify_raft_id(const struct world *world)
{
	uint64_t ret;

	do
		ret = world_random_u64(world) & INT64_MAX;
	while (ret == 0);
	return ret;
}

char *certify_address(const char *wanted, const struct stream_peer *peer)
{
	const char *text = wanted && strlen(wanted) < STREAM_ADDRESS_MAX ? wanted : "";
	const char *port = strrchr(text, ':');
	const char *end = strrchr(peer->address, ':');

	if (*text && *text != ':' && strncmp(text, "0.0.0.0:", 8) != 0 &&
	    strncmp(text, "[::]:", 5) != 0)
		return xstrdup(text);
	if (port && port[1])
		return xasprintf("%.*s%s", (int)(end - peer->address), peer->address, port);
	return xasprintf("%.*s:%d", (int)(end - peer->address), peer->address, CLUSTER_PORT);
}
