/*
 * Limits of encrypted overlay networks.
 */
#pragma once

#define LIMIT_OVERLAY_KEYS 8           /* key epochs that a swarm keeps for lagging nodes */
#define LIMIT_KEY_PERIOD_S 3           /* minimum time between key rotations */
#define LIMIT_ESP_LEDGER (1u << 19)    /* ESP states that a host remembers having created */
#define LIMIT_ENCRYPTION_CHECK_MS 5000 /* interval at which the kernel's keys are checked */
