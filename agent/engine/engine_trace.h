/*
 * Whether and why this node reaches a service or an address. It changes nothing, and sends packets
 * only to what the node's own tables name. A part of the engine's face (engine.h), for the API and
 * node.
 */
#pragma once

#include "agent/engine/engine.h"
#include "model/wire/trace.h"

struct engine_trace {
	struct trace_target target;
	const char *service; /* the id of the service that it names; NULL: the tables are to tell */
	/* What a node or task is called (free it), or NULL. Only asked during the call. */
	char *(*name_of)(void *arg, const char *id);
	/* The report is lent and may be added to. Without ways, the target is not known here. */
	void (*done)(void *arg, struct trace_report *report);
	void *arg;
};

/* -EAGAIN: LIMIT_TRACES are under way, and `done` is not called. */
int engine_network_trace(struct engine *e, const struct engine_trace *request, struct err *err);

/* How notes reach other nodes; NULL: not at all. Fails as session_client_trace() does. */
typedef int (*engine_trace_send)(void *arg, const struct trace_note *n);
void engine_trace_attach(struct engine *e, engine_trace_send send, void *arg);
/* Another node asks for this one's side, or tells its own. */
void engine_trace_noted(struct engine *e, const struct trace_note *n);
