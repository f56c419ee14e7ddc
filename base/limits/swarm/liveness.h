/*
 * Limits of the failure detector for nodes.
 */
#pragma once

#define LIMIT_NODES_LOST 200 /* nodes that one write marks down */
#define LIMIT_RETURN_BEATS                                                     \
	36 /* heartbeat periods that a node gets while others are reconnecting \
	    */

#define LIMIT_BEHIND_MS 2500      /* time that a manager is behind before it counts as overloaded */
#define LIMIT_UNREPORTED_BEATS 18 /* periods until a follower that cannot report closes sessions \
				   */
#define LIMIT_LOST_AT_ONCE 3      /* nodes lost together whose tasks are replaced without a wait */
#define LIMIT_REPLACE_BEATS 2     /* heartbeat periods until a further node's tasks are replaced */
#define LIMIT_REPLACE_SHARE 100   /* nodes of a large swarm for each one replaced in that time */
