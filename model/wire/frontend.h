/*
 * A service's fronts, its virtual addresses and its ports in the routing mesh, and the labels that
 * say how connections are spread behind them. Labels are read from the service as it is now, so
 * changing one restarts no task. Pure.
 */
#pragma once

#include "model/wire/session.h"

#define BALANCE_LABEL "shoal.balance"
#define BALANCE_LOCAL_LABEL "shoal.balance.local"
#define BALANCE_WEIGHT_LABEL "shoal.balance.weight"
#define BALANCE_DRAIN_LABEL "shoal.balance.drain"
#define PUBLISH_CLIENT_LABEL "shoal.publish.client"
#define PUBLISH_ON_LABEL "shoal.publish.on"

/*
 * 0, or -EINVAL with a sentence. Older managers stored labels unchecked: for the functions below, a
 * bad value is the default.
 */
int frontend_labels_check(const struct strmap *labels, struct err *e);

/* Whether the routing mesh serves ports of it. False for NULL. */
bool service_in_mesh(const struct service *s);
/* Its front in a network, or in SESSION_MESH; NULL: it has none there. Free with table_free(). */
struct session_frontend *frontend_of(const struct service *s, const char *network);
/* Of its tasks on that node, as struct session_peer has it. Either may be NULL. */
uint32_t frontend_weight(const struct service *s, const struct node *n);

/* The one among `n` that is published in the mesh as `like` is; NULL: there is none. */
const struct port_config *frontend_port_find(const struct port_config *ports, size_t n,
					     const struct port_config *like);
/* The targets that tasks of this template have instead of the service's (may be NULL). Never NULL.
 */
const struct kept_targets *frontend_kept(const struct service *s, uint64_t template_version);

/* What is left for connections that a task accepted just before it left the last balancer. */
#define FRONTEND_SETTLE_MS 200
/* How long its tasks run on after they have left the balancers: that, or more by its label. */
int64_t frontend_drain_ns(const struct service *s);
/* Whether a front of its service (may be NULL), or its name in an overlay, leads to the task. */
bool task_has_frontend(const struct service *s, const struct task *t);
/* Whether it still runs, and the managers want it to stop. */
bool task_is_leaving(const struct task *t);
/* Whether it takes new connections; `n` is its node, or NULL for one that was removed. */
bool task_takes_traffic(const struct task *t, const struct node *n);
/* Why a task that was started gets no connections by a front; NULL: it does, or has no front. */
const char *task_no_traffic(const struct service *s, const struct task *t, const struct node *n);

/* Whether such tasks are in their node's own network, where the mesh does not lead. */
bool task_spec_on_host(const struct task_spec *spec);
/* The number by which the mesh knows a node; 0: it is no part of it, or NULL. */
uint32_t node_mesh_number(const struct node *n);
