/*
 * Limits of container statistics.
 */
#pragma once

#define LIMIT_STATS_CLIENTS 64  /* clients that stream one container's statistics at once */
#define LIMIT_STATS_NETS 32     /* network interfaces reported per container */
#define LIMIT_STATS_QUEUE 65536 /* bytes queued for one client before samples are skipped */
