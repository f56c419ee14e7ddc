/*
 * Probes hosts whose liveness no open stream reveals.
 *
 * These are other managers, and agents whose session has ended. Each is probed once a second
 * (stream_probe() in base/stream/stream.h). A host that has responded and then goes silent is
 * reported repeatedly. A host that never responds may be behind a firewall, so it is ignored. This
 * file knows nothing about sessions or the consequences of a silence.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "manager/world/world.h"

struct hosts;

struct hosts_config {
	const struct world *world;
	void *arg;
	/*
	 * Starts a probe of "IP:PORT", whose result must be passed to hosts_probe_done(). Returns a
	 * handle for `cancel`, or NULL if the probe cannot be started.
	 */
	void *(*probe)(void *arg, const char *node, const char *address);
	void (*cancel)(void *arg, void *handle);
	/*
	 * Reports that the host has been silent for `ms`. After only one failed probe, `ms` is
	 * capped at LIVENESS_SUSPECT_MS.
	 */
	void (*silent)(void *arg, const char *node, uint64_t ms);
};

struct hosts *hosts_new(const struct hosts_config *config);
void hosts_free(struct hosts *h);

/*
 * For the next `for_ms`, probes the node's host whenever nothing else has been heard from it. Hosts
 * beyond the first LIMIT_HOSTS_ASKED are not watched.
 */
void hosts_watch(struct hosts *h, const char *node, const char *address, uint64_t for_ms);
void hosts_forget(struct hosts *h, const char *node);
/* Records other traffic from the host, `ms` ago. Ignored if the host is not watched. */
void hosts_record_traffic(struct hosts *h, const char *node, uint64_t ms);
/* Returns whether the host has responded recently. */
bool hosts_is_responsive(const struct hosts *h, const char *node);
/* Records the result of a probe. `sent` is false if the probe could not be sent. */
void hosts_probe_done(struct hosts *h, const char *node, bool sent, bool responded);
/* Starts the probes that are due and reports silent hosts. Call periodically. */
void hosts_poll(struct hosts *h);
