/*
 * Limits of the failure detector for nodes.
 */
#pragma once

#define LIMIT_NODES_LOST 200 /* nodes that one write marks down */
#define LIMIT_RETURN_BEATS                                                     \
	36 /* heartbeat periods that a node gets while others are reconnecting \
	    */
