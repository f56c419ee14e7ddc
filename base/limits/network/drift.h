/*
 * Limits of the reconciliation of kernel state, and of the forward guard.
 */
#pragma once

#define LIMIT_DRIFT_FREE_REPAIRS 5   /* repairs of one thing in a row before backoff begins */
#define LIMIT_DRIFT_BACKOFF_MS 30000 /* maximum delay between two repairs of one thing */
#define LIMIT_DRIFT_RECORDS 4096     /* things per network whose repairs are remembered */
#define LIMIT_GUARD_EXEMPTIONS 1024  /* iptables rules per family that the forward guard copies */
