/*
 * While the host of this node's manager does not answer, the other managers are asked whether they
 * hear this node. So they know that it lives, and the session can move to one of them. Knows
 * neither what a session says nor which manager is next. Called by agent/session/session.c, on the
 * loop thread.
 */
#pragma once

#include "base/stream/stream.h"

/* Used in place; zeroed before the first use. */
struct manager_probe {
	struct stream *stream; /* NULL: no manager is being asked */
	char address[STREAM_ADDRESS_MAX];
	char manager[ID_CLUSTER_LEN + 1];
	/* The manager hears this node. Does not come after manager_probe_stop(). */
	void (*heard)(void *arg);
	void *arg;
};

/* Asks the manager at "IP:PORT". Does nothing while another one is being asked. */
void manager_probe_start(struct manager_probe *k, struct stream_hub *hub, const char *manager,
			 const char *address);
void manager_probe_stop(struct manager_probe *k);
