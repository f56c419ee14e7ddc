/*
 * The controller that finishes a rotation of the root certificate.
 *
 * It switches to the next root once every node has reported that it has stored that root and a
 * certificate issued under it (model/swarm/trust.h). A node that is down blocks the switch, because
 * it could never connect again afterwards.
 */
#include <string.h>

#include "manager/controller/controller_impl.h"
#include "model/swarm/trust.h"

struct controller_root_rotation {
	struct controller controller;
	bool clean;      /* nothing has changed since a step found nothing to do */
	char *waits_for; /* the node that the last check found unready, or NULL */
};

static bool nodes_are_ready(struct controller_root_rotation *c, const struct store *s)
{
	const struct node *n = store_node(s, c->waits_for);
	uint8_t digest[SHA256_LEN];
	struct store_walk w;

	trust_digest(store_cluster(s), digest);
	if (n && !trust_is(&n->description.trust, digest))
		return false;
	store_walk_kind(&w, s, KIND_NODE);
	while ((n = store_walk_next(&w)) && trust_is(&n->description.trust, digest))
		;
	str_set(&c->waits_for, n ? n->o.id : NULL);
	return !n;
}

static int rotation_finish(struct controller_step *step, const struct cluster *old)
{
	struct cluster *cluster = object_clone(&old->o);
	char drawn[2][ID_CLUSTER_LEN + 1]; /* 128 random bits each */
	uint8_t random[SHA256_LEN];
	int rc;

	step->new_id(step->new_id_arg, drawn[0]);
	step->new_id(step->new_id_arg, drawn[1]);
	crypto_sha256(drawn, sizeof drawn, random);
	rc = trust_switch(cluster, random, NULL);
	explicit_bzero(drawn, sizeof drawn);
	explicit_bzero(random, sizeof random);
	if (rc < 0) {
		object_free(&cluster->o);
		return rc;
	}
	decision_log(step, &old->o, "switches to its new root certificate");
	changes_update(step->out, &old->o, &cluster->o, step->now_ns);
	return 0;
}

static int64_t root_rotation_step(struct controller *controller, struct controller_step *step)
{
	struct controller_root_rotation *c =
		container_of(controller, struct controller_root_rotation, controller);
	const struct cluster *cluster = store_cluster(step->store);

	if (!cluster || !cluster->rotation || c->clean)
		return CONTROLLER_IDLE;
	c->clean = !nodes_are_ready(c, step->store) ||
		   (changes_fit(step->out) && rotation_finish(step, cluster) < 0);
	return c->clean ? CONTROLLER_IDLE : step->now_ns;
}

static void root_rotation_cluster(struct controller *controller, const struct store *s,
				  const struct cluster *old, const struct cluster *cur)
{
	container_of(controller, struct controller_root_rotation, controller)->clean = false;
}

static void root_rotation_node(struct controller *controller, const struct store *s,
			       const struct node *old, const struct node *cur)
{
	container_of(controller, struct controller_root_rotation, controller)->clean = false;
}

static void root_rotation_done(struct controller *controller)
{
	free(container_of(controller, struct controller_root_rotation, controller)->waits_for);
}

static const struct controller_class root_rotation_class = {
	.name = "root rotation",
	.size = sizeof(struct controller_root_rotation),
	.done = root_rotation_done,
	.cluster = root_rotation_cluster,
	.node = root_rotation_node,
	.step = root_rotation_step,
};

struct controller *controller_root_rotation_new(void)
{
	return controller_new(&root_rotation_class);
}
