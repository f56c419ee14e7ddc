/*
 * The limits of `swarm leave`.
 */
#pragma once

#define LIMIT_LEAVE_DEMOTION_MS 10000u /* for the node's demotion to take effect */
#define LIMIT_LEAVE_NETWORKS_MS 10000u /* for the removal of the swarm's networks */
