/*
 * gRPC over HTTP/2, as a client and as a server, with blocking calls.
 *
 * A connection owns a connected stream socket and one thread that does all its I/O. A call is one
 * HTTP/2 stream. One thread may send on a call while another receives. Flow control limits what is
 * buffered in both directions, so a slow peer blocks the sender. Messages are structs with a table.
 */
#pragma once

#include "base/cancel.h"
#include "base/table/table.h"

enum grpc_code {
	GRPC_OK = 0,
	GRPC_CANCELLED = 1,
	GRPC_UNKNOWN = 2,
	GRPC_INVALID_ARGUMENT = 3,
	GRPC_NOT_FOUND = 5,
	GRPC_ALREADY_EXISTS = 6,
	GRPC_RESOURCE_EXHAUSTED = 8,
	GRPC_UNIMPLEMENTED = 12,
	GRPC_INTERNAL = 13,
	GRPC_UNAVAILABLE = 14,
};

struct grpc_conn;
struct grpc_call;

/* ---- Connections ---- */

struct grpc_method {
	const char *path; /* "/package.Service/Method"; NULL ends a table */
	/*
	 * Handles one call on a thread of its own. Returning ends the call: with GRPC_OK for 0, and
	 * otherwise with the message in `e` and GRPC_UNKNOWN, or the code of grpc_fail_with().
	 */
	int (*handle)(struct grpc_call *call, void *arg, struct err *e);
};

/*
 * Starts the server side on `fd`, and takes ownership of it even on failure. `early` holds bytes
 * that were already read from it, or is NULL. Other methods are answered with GRPC_UNIMPLEMENTED.
 */
int grpc_serve(int fd, const struct buf *early, const struct grpc_method *methods, void *arg,
	       struct grpc_conn **ret, struct err *e);
/* Like grpc_serve(), for the client side. */
int grpc_connect(int fd, const struct buf *early, struct grpc_conn **ret, struct err *e);
/* Returns a flag that is set once the connection has closed, for whatever reason. */
struct cancel *grpc_conn_closed(struct grpc_conn *conn);
/* Closes the connection, which fails its calls. Any thread may call this, and it does not block. */
void grpc_conn_shutdown(struct grpc_conn *conn);
/* Closes the connection, waits for its handlers and frees it. Client calls must be freed first. */
void grpc_conn_free(struct grpc_conn *conn); /* accepts NULL */

/* ---- Messages, on either side ---- */

/*
 * These fail with -ECANCELED if the call was cancelled, -ECONNRESET if the connection closed,
 * -EMSGSIZE, -ENOBUFS or -EBADMSG. On the client, a failed status gives its message and -ENOENT
 * (NOT_FOUND), -EEXIST (ALREADY_EXISTS), -ENOSYS (UNIMPLEMENTED), -ECANCELED (CANCELLED) or
 * -EREMOTEIO. Sending after the server has ended the call with GRPC_OK gives -EPIPE. A NULL table
 * stands for an empty message, or one whose content is ignored.
 */

int grpc_send(struct grpc_call *call, const struct table *t, const void *message, struct err *e);
int grpc_send_raw(struct grpc_call *call, const void *p, size_t n, struct err *e);
/* Returns 1 and a message in the zeroed `ret`, or 0 once the peer has finished sending. */
int grpc_receive(struct grpc_call *call, const struct table *t, void *ret, struct err *e);
/* Like grpc_receive(), but returns the encoded message, which is valid until the next receive. */
int grpc_receive_raw(struct grpc_call *call, const uint8_t **ret, size_t *ret_n, struct err *e);
/* Cancels the call, which wakes the threads that are blocked in it. Any thread may call this. */
void grpc_call_cancel(struct grpc_call *call);

/* Returns the peer's first value for a lower-case metadata key, or NULL. Includes trailers. */
const char *grpc_metadata(struct grpc_call *call, const char *key);
/* Adds all values of the key to `ret`, in order. */
void grpc_metadata_all(struct grpc_call *call, const char *key, struct strs *ret);

/* ---- Server calls ---- */

/* Returns a flag that is set when the client cancels the call or the connection closes. */
struct cancel *grpc_call_cancelled(struct grpc_call *call);
/* Sets the code with which a failing handler ends. `details` is a google.rpc.Status, or NULL. */
void grpc_fail_with(struct grpc_call *call, enum grpc_code code, const struct buf *details);

/* ---- Client calls ---- */

/*
 * Starts a call. `metadata` holds keys and values alternately, or is NULL. `cancel`, which may be
 * NULL, cancels the call until it is freed.
 */
int grpc_call_start(struct grpc_conn *conn, const char *path, const struct strs *metadata,
		    struct cancel *cancel, struct grpc_call **ret, struct err *e);
/* Tells the server that no more messages follow. */
void grpc_close_send(struct grpc_call *call);
/* Calls grpc_close_send(), discards further messages and waits for the status. */
int grpc_call_finish(struct grpc_call *call, struct err *e);
/* Returns the full message of a failed status, or NULL. The caller frees it. */
char *grpc_status_message(struct grpc_call *call);
/* Frees the call, and cancels it if it has not ended. Accepts NULL. */
void grpc_call_free(struct grpc_call *call);
void grpc_call_free_at(struct grpc_call **call);
#define auto_grpc_call CLEANUP(grpc_call_free_at) struct grpc_call

/* Sends one message on a started call, and waits for one response and the status. */
int grpc_exchange(struct grpc_call *call, const struct table *request_table, const void *request,
		  const struct table *response_table, void *ret, struct err *e);
