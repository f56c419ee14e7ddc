/*
 * The broker for data streams (model/wire/data.h).
 *
 * Logs and exec traffic use streams of their own. The broker asks a node to open one, through
 * whichever manager has the node's session, and passes the stream to the requester when the node
 * connects. It also relays other managers' requests to its own agents. It does not interpret the
 * data. service_logs.c and task_exec.c use it.
 */
#pragma once

#include "base/stream/stream.h"
#include "model/wire/data.h"

struct manager;
struct data_broker;

/* Sends a request to the node if its agent has a session with this manager. */
typedef void (*data_deliver)(struct manager *m, const char *node, const struct data_request *r);

struct data_broker *data_broker_new(struct manager *m, data_deliver deliver);
/* Closes the broker, then calls `done` and frees it. Only requests with `closing` may be left. */
void data_broker_close(struct data_broker *b, void (*done)(void *arg), void *arg);

/* Takes over an authorised STREAM_DATA stream. Only a `manager` may relay requests over it. */
void data_accept(struct data_broker *b, struct stream *s, bool manager);
/* Sends a node its pending requests. Call when its agent opens a session here. */
void data_session_open(struct data_broker *b, const char *node);

/* A request for a stream. The caller owns it, and fills in request.node and the subject. */
struct data_open_request {
	struct data_request request;
	/*
	 * Called when the node connects. It takes over the stream and must call stream_start(). The
	 * ticket is now spent; calling data_open_request() again issues a new one.
	 */
	void (*taken)(struct data_open_request *a, struct stream *s);
	/* Called if the broker closes first. It must call data_request_done(). May be NULL. */
	void (*closing)(struct data_open_request *a);
	struct data_open_request *prev, *next; /* private */
	bool open;
};
/* Sends the request, or resends it, with a new ticket. */
void data_open_request(struct data_broker *b, struct data_open_request *a);
/* Withdraws the request and frees the contents of a->request. Safe to call at any time. */
void data_request_done(struct data_broker *b, struct data_open_request *a);
