/*
 * Limits of container statistics.
 */
#pragma once

#define LIMIT_STATS_CLIENTS 64  /* who may follow the figures of one container at once */
#define LIMIT_STATS_NETS 32     /* interfaces of a container in them */
#define LIMIT_STATS_QUEUE 65536 /* bytes that wait for one of them; then samples are skipped */
