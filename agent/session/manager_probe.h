/*
 * Probes other managers while the session's manager is not responding.
 *
 * A probe tells them that this node is alive, and finds one that the session can move to. session.c
 * chooses which manager to probe. Use it on the event loop.
 */
#pragma once

#include "base/stream/stream.h"

/* Embed it, and zero it before the first use. */
struct manager_probe {
	struct stream *stream; /* NULL unless a probe is in progress */
	char address[STREAM_ADDRESS_MAX];
	char manager[ID_CLUSTER_LEN + 1];
	/* The manager has responded. Never called after manager_probe_stop(). */
	void (*responded)(void *arg);
	void *arg;
};

/* Probes the manager at "IP:PORT". Does nothing while another probe is in progress. */
void manager_probe_start(struct manager_probe *k, struct stream_hub *hub, const char *manager,
			 const char *address);
void manager_probe_stop(struct manager_probe *k);
