/*
 * Limits of the `shoal` command's connections to a daemon.
 */
#pragma once

/* How long `swarm ca --rotate` keeps polling a manager that has no leader. */
#define LIMIT_ROTATION_OUTAGE_MS 60000u
