/*
 * Limits of encrypted overlay networks.
 */
#pragma once

#define LIMIT_OVERLAY_KEYS 8           /* key epochs that a swarm keeps for lagging nodes */
#define LIMIT_KEY_PERIOD_S 3           /* minimum time between key rotations */
#define LIMIT_ESP_LEDGER (1u << 19)    /* ESP states that a host remembers having created */
#define LIMIT_ENCRYPTION_CHECK_MS 5000 /* interval at which the kernel's keys are checked */
#define LIMIT_WIREGUARD_RESETS 64      /* expired peers that one such check resets */

/* The switch that encrypts everything waits this long for the tests, and again for the nodes. */
#define LIMIT_ENCRYPTION_PHASE_MS 20000u
#define LIMIT_ENCRYPTION_NODE_MS 100u      /* and this much longer for each node */
#define LIMIT_ENCRYPTION_SWITCH_MS 300000u /* for a whole switch, and for an abandoned test */

#define LIMIT_TRANSIT_SAVED (4u << 20) /* bytes of the saved keys; LIMIT_MESH_NODES need half */
