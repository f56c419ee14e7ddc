/*
 * Probes a manager.
 *
 * A probe is a session stream that carries a single heartbeat, which every version understands.
 */
#include "agent/session/manager_probe.h"

#include <stdio.h>

#include "model/wire/session.h"

#define MANAGER_PROBE_MS 1500 /* timeout before the next manager is tried */

static void manager_probe_open(struct stream *s, void *data)
{
	(void)data;
	(void)stream_send_copy(s, SESSION_BEAT, NULL, 0);
}

static void manager_probe_recv(struct stream *s, const struct frame_view *f, void *data)
{
	struct manager_probe *k = data;

	(void)f;
	k->stream = NULL;
	stream_leave(s, 0, NULL);
	k->responded(k->arg);
}

static void manager_probe_closed(struct stream *s, const struct err *why, void *data)
{
	(void)s;
	(void)why;
	((struct manager_probe *)data)->stream = NULL;
}

static const struct stream_ops manager_probe_ops = {
	.open = manager_probe_open,
	.recv = manager_probe_recv,
	.closed = manager_probe_closed,
};

void manager_probe_start(struct manager_probe *k, struct stream_hub *hub, const char *manager,
			 const char *address)
{
	struct stream_target target = {
		.address = k->address, .purpose = STREAM_SESSION, .timeout_ms = MANAGER_PROBE_MS};

	if (k->stream)
		return;
	(void)snprintf(k->address, sizeof k->address, "%s", address);
	(void)snprintf(k->manager, sizeof k->manager, "%s", manager);
	if (stream_connect(hub, &target, &manager_probe_ops, k, &k->stream, NULL) < 0)
		k->stream = NULL;
}

void manager_probe_stop(struct manager_probe *k)
{
	struct stream *s = k->stream;

	k->stream = NULL;
	if (s)
		stream_leave(s, 0, NULL);
}
