/*
 * Whether and why this node reaches a service or an address. It changes nothing, and sends packets
 * only to what the node's own tables name. A part of the engine's face (engine.h), for the API.
 */
#pragma once

#include "agent/engine/engine.h"
#include "model/trace.h"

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
