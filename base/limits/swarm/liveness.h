/*
 * Limits of the failure detector for nodes.
 */
#pragma once

#define LIMIT_NODES_LOST 200    /* nodes that one write marks down */
#define LIMIT_BEHIND_MS 2500    /* time that a manager is behind before it counts as overloaded */
#define LIMIT_LOST_AT_ONCE 3    /* nodes lost together whose tasks are replaced without a wait */
#define LIMIT_REPLACE_SHARE 100 /* a large swarm replaces one of this many nodes at a time */

/* These count heartbeat periods. */
#define LIMIT_REPLACE_BEATS 2     /* until a further lost node's tasks are replaced */
#define LIMIT_UNREPORTED_BEATS 18 /* until a follower that cannot report closes its sessions */
#define LIMIT_RETURN_BEATS 36     /* that a node gets while others are reconnecting */
#define LIMIT_OVERLOAD_BEATS 120  /* of one overload of the leader that do not count */
