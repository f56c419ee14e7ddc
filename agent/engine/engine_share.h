/*
 * The engine's part in a swarm whose nodes send each other images (model/wire/share.h). Called by
 * main and the worker, on the loop thread.
 */
#pragma once

#include "agent/engine/engine.h"
#include "base/stream/stream.h"
#include "model/wire/share.h"

struct engine_share_link {
	struct stream_hub *hub;
	const char *node; /* this one's id */
	bool off;         /* it neither takes nor sends images */
	void *arg;
	/* Adds this node's address and sends it. -ENOTSUP: the managers are too old for it. */
	int (*report)(void *arg, const struct share_report *r);
	/* Whether other nodes are expected to dial. True is repeated as long as they are. */
	void (*expected)(void *arg, bool expected);
};

/* All of `link` has to live until engine_share_detach(). */
void engine_share_attach(struct engine *e, const struct engine_share_link *link);
/* Before the hub closes. Pulls wait for the next link for a while. Allowed without one. */
void engine_share_detach(struct engine *e);

void engine_share_order(struct engine *e, const struct share_order *o);
/* A STREAM_IMAGE: takes it, or says why not. */
int engine_share_accept(struct engine *e, struct stream *stream, struct err *err);

struct share_query;
/* Called once, from the loop. `response` is NULL after a timeout or a cancellation. */
typedef void (*share_answered)(void *arg, const struct share_order *response);
/* Asks the managers which image the task is to run. The handle is valid until `done`. */
struct share_query *engine_share_request_pin(struct engine *e, const char *task,
					     share_answered done, void *arg);
void engine_share_cancel(struct share_query *q);
