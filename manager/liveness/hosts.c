/*
 * Schedules host probes and evaluates their results; see hosts.h.
 */
#include "manager/liveness/hosts.h"

#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/limits/ids.h"
#include "base/limits/swarm/raft.h"
#include "base/stream/stream.h"
#include "manager/liveness/liveness.h"

#define REQUEST_MS 1000       /* interval between probes */
#define REQUEST_AFTER_MS 1200 /* silence before probing; longer than the keepalive interval */
#define FAILURES_MIN 2        /* failed probes before a silence counts in full */

struct host {
	char node[ID_CLUSTER_LEN + 1];
	char address[STREAM_ADDRESS_MAX];
	uint64_t until_ms;
	uint64_t probed_ms;   /* 0 if never */
	uint64_t response_ms; /* 0 if never */
	unsigned failures;    /* failed probes since its last response */
	void *handle;         /* the probe in flight */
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
	if (host->handle)
		h->config.cancel(h->config.arg, host->handle);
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

static void host_responded(struct host *host, uint64_t at_ms)
{
	if (at_ms <= host->response_ms)
		return;
	host->response_ms = at_ms;
	host->failures = 0;
	host->mute = false;
}

void hosts_record_traffic(struct hosts *h, const char *node, uint64_t ms)
{
	struct host *host = hosts_host_find(h, node);
	uint64_t now = hosts_now_ms(h);

	if (host)
		host_responded(host, now > ms ? now - ms : 1);
}

bool hosts_is_responsive(const struct hosts *h, const char *node)
{
	const struct host *host = hosts_host_find(h, node);

	return host && host->response_ms && hosts_now_ms(h) - host->response_ms < REQUEST_AFTER_MS;
}

void hosts_probe_done(struct hosts *h, const char *node, bool sent, bool responded)
{
	struct host *host = hosts_host_find(h, node);

	if (!host)
		return;
	host->handle = NULL;
	if (responded)
		host_responded(host, hosts_now_ms(h));
	else if (sent && host->response_ms)
		host->failures++;
	else if (sent)
		host->mute = true; /* it may be firewalled, so its silence means nothing */
}

static void host_poll(struct hosts *h, struct host *host)
{
	uint64_t now = hosts_now_ms(h);

	if (!host->handle && !host->mute && now - host->response_ms >= REQUEST_AFTER_MS &&
	    (!host->probed_ms || now - host->probed_ms >= REQUEST_MS)) {
		host->probed_ms = now;
		host->handle = h->config.probe(h->config.arg, host->node, host->address);
	}
	if (host->failures >= FAILURES_MIN)
		h->config.silent(h->config.arg, host->node, now - host->response_ms);
	else if (host->failures > 0)
		h->config.silent(h->config.arg, host->node,
				 MIN_OF(now - host->response_ms, (uint64_t)LIVENESS_SUSPECT_MS));
}

void hosts_poll(struct hosts *h)
{
	struct host *host, *next;

	HASH_ITER (hh, h->hosts, host, next) {
		if (hosts_now_ms(h) >= host->until_ms)
			host_drop(h, host);
		else
			host_poll(h, host);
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
