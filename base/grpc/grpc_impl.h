/*
 * Internals of gRPC connections and calls.
 *
 * The connection's lock protects the nghttp2 session and all calls. Cancellation flags are never
 * used with it held, because their watchers cancel calls and so take it themselves.
 */
#pragma once

#include <string.h>

#include <nghttp2/nghttp2.h>

#include "base/grpc/grpc.h"
#include "base/limits/grpc.h"

#define GRPC_PREFIX 5 /* bytes before each message: a compression flag and the length */
#define GRPC_CONTENT_TYPE "application/grpc"
#define GRPC_HEADER_OVERHEAD 32 /* bytes that a header counts beyond its text (RFC 7541, 4.1) */

struct grpc_conn {
	int fd, wake_fd;
	pthread_t thread;
	const struct grpc_method *methods; /* NULL on the client */
	void *arg;
	struct buf early;
	struct cancel closed;

	pthread_mutex_t lock;
	pthread_cond_t handler_ended;
	nghttp2_session *session;
	struct buf wire; /* frames to write, from `wire_at` on */
	size_t wire_at;
	struct grpc_call *calls;
	size_t n_handlers;
	size_t held;      /* the sum of `metadata_size` and `taken.len` over all calls */
	bool polling;     /* the I/O thread must be woken to notice a change */
	bool flags_due;   /* a call may have `flag_due` set */
	struct err ended; /* why the connection closed, or is to be closed */
};

struct grpc_call {
	struct grpc_conn *conn;
	struct grpc_call *prev, *next;
	int32_t id;
	pthread_cond_t changed;
	struct err failure; /* set if the call was aborted before it ended */
	bool stream_closed;

	struct strs metadata; /* keys and values alternately */
	size_t metadata_size;
	struct buf in; /* received bytes that still count against the windows */
	bool peer_done;
	struct buf taken; /* belongs to the receiving thread, which has read up to `taken_at` */
	size_t taken_at;

	struct buf out; /* messages to send, from `out_at` on */
	size_t out_at;
	bool send_closed, end_queued;

	/* Client */
	struct cancel_watch watch;

	/* Server */
	const struct grpc_method *method; /* set once a handler owns the call */
	struct cancel cancelled;
	bool flag_due, flag_busy; /* the I/O thread has yet to set `cancelled`, or is setting it */
	enum grpc_code code;
	char *message, *details; /* encoded for the trailers */
};

static inline nghttp2_nv grpc_header(const char *name, const char *value)
{
	return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
			    strlen(value), NGHTTP2_NV_FLAG_NONE};
}

/* All of the following require the connection's lock. */

/* grpc_conn.c */

/* Makes the I/O thread send what has been queued. */
void grpc_conn_wake(struct grpc_conn *conn);

/* grpc_session.c */

/* Creates the nghttp2 session and queues its settings. */
int grpc_session_start(struct grpc_conn *conn, struct err *e);
/* Supplies a stream's DATA frames from the `out` of its call. */
extern const nghttp2_data_provider grpc_data_provider;

/* grpc_call.c */

struct grpc_call *grpc_call_new(struct grpc_conn *conn, int32_t id);
struct grpc_call *grpc_call_find(struct grpc_conn *conn, int32_t id);
void grpc_call_destroy(struct grpc_call *call);
/* Fails the call, unless it has already failed or its client has the status. */
void grpc_call_fail(struct grpc_call *call, int code, const char *why);
/* Like grpc_call_fail(), and resets the stream. */
void grpc_call_abort(struct grpc_call *call, int code, const char *why);
/* Counts `n` more bytes as held by the connection, or aborts the call and returns false. */
bool grpc_call_hold(struct grpc_call *call, size_t n);
/* Makes nghttp2 look at `out` and `send_closed` again. */
void grpc_call_resume(struct grpc_call *call);
const char *grpc_call_header(const struct grpc_call *call, const char *key);

/* grpc_server.c */

/* Starts the handler of a call whose headers are complete, or refuses and destroys the call. */
void grpc_server_dispatch(struct grpc_call *call);
/* Queues the trailers. Returns 0 or an nghttp2 error. */
int grpc_server_trailers(struct grpc_call *call);

/* grpc_client.c */

/* Returns the status of a client call that has ended, as 0 or a negative errno. */
int grpc_client_status(const struct grpc_call *call, struct err *e);
