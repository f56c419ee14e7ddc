/*
 * Schedules host probes and evaluates their results; see hosts.h.
 */
#include "manager/session/hosts.h"

#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/limits/ids.h"
#include "base/limits/swarm/raft.h"
#include "base/stream/stream.h"
#include "manager/session/liveness.h"

#define REQUEST_MS 1000       /* interval between probes */
#define REQUEST_AFTER_MS 1200 /* silence before probing; longer than the keepalive interval */
#define ASKED_LEAST 2         /* failed probes before a silence counts in full */

struct host {
	char node[ID_CLUSTER_LEN + 1];
	char address[STREAM_ADDRESS_MAX];
	uint64_t until_ms;
	uint64_t asked_ms;    /* 0 if never */
	uint64_t answered_ms; /* 0 if never */
	unsigned unanswered;  /* failed probes since its last response */
	void *asked;          /* the probe in flight */
	bool mute;            /* it failed its first probe, so it is not probed again */
	UT_hash_handle hh;
};

struct hosts {
	struct hosts_config config;
	struct host *hosts;
};

static uint64_t hosts_now_ms(const struct hosts *h)
{
	return MAX_OF(world_mono_ms(h->config.world), (uint64_t)1);
}

static struct host *hosts_host_find(const struct hosts *h, const char *node)
{
	struct host *host;

	HASH_FIND_STR(h->hosts, node, host);
	return host;
}

static void host_drop(struct hosts *h, struct host *host)
{
	HASH_DEL(h->hosts, host);
	if (host->asked)
		h->config.cancel(h->config.arg, host->asked);
	free(host);
}

void hosts_watch(struct hosts *h, const char *node, const char *address, uint64_t for_ms)
{
	struct host *host = hosts_host_find(h, node);

	if (!host) {
		if (HASH_COUNT(h->hosts) >= LIMIT_HOSTS_ASKED || strlen(node) > ID_CLUSTER_LEN)
			return;
		host = xcalloc(1, sizeof *host);
		(void)snprintf(host->node, sizeof host->node, "%s", node);
		HASH_ADD_STR(h->hosts, node, host);
	}
	(void)snprintf(host->address, sizeof host->address, "%s", address);
	host->until_ms = hosts_now_ms(h) + for_ms;
}

void hosts_forget(struct hosts *h, const char *node)
{
	struct host *host = hosts_host_find(h, node);

	if (host)
		host_drop(h, host);
}

static void host_answered(struct host *host, uint64_t at_ms)
{
	if (at_ms <= host->answered_ms)
		return;
	host->answered_ms = at_ms;
	host->unanswered = 0;
	host->mute = false;
}

void hosts_heard(struct hosts *h, const char *node, uint64_t ms)
{
	struct host *host = hosts_host_find(h, node);
	uint64_t now = hosts_now_ms(h);

	if (host)
		host_answered(host, now > ms ? now - ms : 1);
}

bool hosts_answers(const struct hosts *h, const char *node)
{
	const struct host *host = hosts_host_find(h, node);

	return host && host->answered_ms && hosts_now_ms(h) - host->answered_ms < REQUEST_AFTER_MS;
}

void hosts_answered(struct hosts *h, const char *node, bool asked, bool answered)
{
	struct host *host = hosts_host_find(h, node);

	if (!host)
		return;
	host->asked = NULL;
	if (answered)
		host_answered(host, hosts_now_ms(h));
	else if (asked && host->answered_ms)
		host->unanswered++;
	else if (asked)
		host->mute = true; /* it may be firewalled, so its silence means nothing */
}

static void host_look(struct hosts *h, struct host *host)
{
	uint64_t now = hosts_now_ms(h);

	if (!host->asked && !host->mute && now - host->answered_ms >= REQUEST_AFTER_MS &&
	    (!host->asked_ms || now - host->asked_ms >= REQUEST_MS)) {
		host->asked_ms = now;
		host->asked = h->config.ask(h->config.arg, host->node, host->address);
	}
	if (host->unanswered >= ASKED_LEAST)
		h->config.silent(h->config.arg, host->node, now - host->answered_ms);
	else if (host->unanswered > 0)
		h->config.silent(h->config.arg, host->node,
				 MIN_OF(now - host->answered_ms, (uint64_t)LIVENESS_SUSPECT_MS));
}

void hosts_look(struct hosts *h)
{
	struct host *host, *next;

	HASH_ITER (hh, h->hosts, host, next) {
		if (hosts_now_ms(h) >= host->until_ms)
			host_drop(h, host);
		else
			host_look(h, host);
	}
}

struct hosts *hosts_new(const struct hosts_config *config)
{
	struct hosts *h = xcalloc(1, sizeof *h);

	h->config = *config;
	return h;
}

void hosts_free(struct hosts *h)
{
	while (h->hosts)
		host_drop(h, h->hosts);
	free(h);
}
