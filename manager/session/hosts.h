/*
 * Hosts of which no stream tells whether they are there: of an agent whose session has ended, of
 * another manager. They are asked once a second (base/stream/stream.h, stream_probe()). One that
 * has answered and then is silent is told of, again and again; one that never answers such
 * questions, behind a firewall, is left alone. Knows neither sessions nor what follows. Called by
 * the dispatcher.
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
	 * Asks the host at "IP:PORT"; what comes of it goes to hosts_answered(). Returns what
	 * `cancel` takes, or NULL when it cannot be asked.
	 */
	void *(*ask)(void *arg, const char *node, const char *address);
	void (*cancel)(void *arg, void *asked);
	/*
	 * This host has answered nothing for `ms`, of at most LIVENESS_SUSPECT_MS as long as only
	 * one question was in vain.
	 */
	void (*silent)(void *arg, const char *node, uint64_t ms);
};

struct hosts *hosts_new(const struct hosts_config *config);
void hosts_free(struct hosts *h);

/*
 * From now on, for `for_ms`, the host of this node is asked whenever nothing else has been heard of
 * it. Not more than LIMIT_HOSTS_ASKED at once: those above are not watched.
 */
void hosts_watch(struct hosts *h, const char *node, const char *address, uint64_t for_ms);
void hosts_forget(struct hosts *h, const char *node);
/* It has answered something else `ms` ago. Nothing for a host that is not watched. */
void hosts_heard(struct hosts *h, const char *node, uint64_t ms);
/* Whether it has answered anything lately. */
bool hosts_answers(const struct hosts *h, const char *node);
/* The answer, or its absence; `asked` false: this host could not ask. */
void hosts_answered(struct hosts *h, const char *node, bool asked, bool answered);
/* Time has passed: asks those whose turn it is, and tells of the silent. */
void hosts_look(struct hosts *h);
