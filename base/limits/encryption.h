/*
 * Limits of encrypted overlay networks.
 */
#pragma once

#define LIMIT_OVERLAY_KEYS 8           /* epochs that a swarm keeps, for nodes that are behind */
#define LIMIT_KEY_PERIOD_S 3           /* seconds between two rotations, at least */
#define LIMIT_ESP_LEDGER (1u << 19)    /* states of ESP that a host remembers having made */
#define LIMIT_ENCRYPTION_CHECK_MS 5000 /* milliseconds between two looks at the kernel's keys */
