/*
 * The daemon's HTTP/1.1 server.
 *
 * It runs on the event loop and serves Unix and TCP sockets. A handler may respond immediately,
 * later, in chunks, or by hijacking the connection. Routing and JSON belong to the API layer.
 * libmicrohttpd is hidden behind this header.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/http/http_url.h"

struct http_server;
struct http_req;
struct http_stream;
struct http_hijack;

struct http_server_opts {
	/*
	 * Called when a request's headers have arrived, before its body. It must respond, ask for
	 * the body (http_req_read_body(), http_req_stream_body()), or keep the request and do so
	 * later. Every request needs exactly one response, even if its client has disconnected.
	 */
	void (*request)(struct http_req *req, void *data);
	void *data;
	unsigned clients_max; /* concurrent connections; 0 means LIMIT_HTTP_CLIENTS */
	unsigned idle_ms;     /* between or within requests; 0 means LIMIT_HTTP_IDLE_MS */
	unsigned header_ms;   /* request line to last header; 0 means LIMIT_HTTP_HEADER_MS */
};

/* Creates a server that has no listeners yet. Returns 0 or -errno. */
int http_server_new(uv_loop_t *loop, const struct http_server_opts *opts, struct http_server **ret,
		    struct err *e);
/*
 * Adds a listener at "unix:///path", "tcp://address:port" (port 0 picks one) or "fd://" (all
 * sockets passed by systemd). A Unix socket gets mode 0660 and `group`, which is a name, a number,
 * or NULL for the daemon's group. A stale socket file is replaced; a live one gives -EADDRINUSE.
 * Returns -EADDRNOTAVAIL if the host lacks the address, or if a name does not resolve.
 */
int http_server_listen(struct http_server *s, const char *url, const char *group, struct err *e);
/* Resolves the host of a "tcp://" URL, so that listening cannot block. The caller frees `*ret`. */
int http_listen_resolve(const char *url, char **ret, struct err *e);
/* Adds a listening descriptor. The server takes ownership of it, even on failure. */
int http_server_listen_fd(struct http_server *s, int fd, struct err *e);
/* Returns whether the descriptor is one of the server's listeners. */
bool http_server_has_listener(const struct http_server *s, int fd);
/* Returns the port of the last TCP listener, or 0 if there is none. */
unsigned http_server_port(const struct http_server *s);
/* Calls `each` with the path of every Unix socket on which the server listens. */
void http_server_paths(const struct http_server *s, void (*each)(void *arg, const char *path),
		       void *arg);
/* Sets a header, such as "Api-Version", for all future responses. */
void http_server_header(struct http_server *s, const char *name, const char *value);
/* Returns the number of open connections, including hijacked ones. */
unsigned http_server_clients(const struct http_server *s);
/*
 * Shuts the server down. It stops listening, removes its socket files, and calls `gone` for streams
 * and `lost` for hijacks. Other requests get `grace_ms` to finish before they are cut off. Then
 * `closed` is called from the loop and the server is freed. A request remains valid until its
 * handler responds, even after that.
 */
void http_server_close(struct http_server *s, unsigned grace_ms, void (*closed)(void *data),
		       void *data);

/* Parts of the request line, valid as long as the request. */
const char *http_req_method(const struct http_req *req); /* "GET" */
const char *http_req_path(const struct http_req *req);   /* decoded, begins with '/' */
const struct http_query *http_req_query(const struct http_req *req);
/* Returns a query parameter: "" if it has no value, or NULL if it is absent. */
const char *http_req_arg(const struct http_req *req, const char *name);
/* Returns a header, matched case-insensitively, or NULL if it is absent or the client is gone. */
const char *http_req_header(const struct http_req *req, const char *name);

/*
 * Attaches the handler's state. `gone` is called at most once, from the loop, if the client
 * disconnects or the server stops before the response is complete. The handler should cancel its
 * work and must still respond or end its stream. `done` is always called when the request is freed,
 * and should free the state. Both callbacks may be NULL.
 */
void http_req_own(struct http_req *req, void *state,
		  void (*gone)(struct http_req *req, void *state), void (*done)(void *state));
bool http_req_is_gone(const struct http_req *req);

/*
 * http_req_read_body() buffers the body and then calls `ready`; the request owns the buffer. On
 * failure, `e` is set: -EMSGSIZE above `max` bytes, -ECONNRESET for an aborted upload, or -EAGAIN
 * if the server is buffering too much. The handler must respond in every case.
 */
typedef void (*http_body_fn)(struct http_req *req, struct buf *body, const struct err *e,
			     void *data);
void http_req_read_body(struct http_req *req, size_t max, http_body_fn ready, void *data);

/*
 * http_req_stream_body() passes each chunk to `piece`, which returns the number of bytes that it
 * consumed. Returning fewer than `len` applies backpressure until http_req_resume_body(). At the
 * end, `piece` is called with `len` 0, and with `e` set (-ECONNRESET) if the upload was cut short.
 * Returning a negative errno discards the rest of the body; the handler must then respond.
 */
typedef ssize_t (*http_piece_fn)(struct http_req *req, const void *p, size_t len,
				 const struct err *e, void *data);
void http_req_stream_body(struct http_req *req, http_piece_fn piece, void *data);
void http_req_resume_body(struct http_req *req);

/* Adds a header to this response. Call it before responding. */
void http_reply_header(struct http_req *req, const char *name, const char *value);

/*
 * Sends a complete response and takes over the contents of `body`. `body` and the Content-Type
 * `type` may be NULL. The caller must not use the request afterwards. Any kind of response may be
 * started in the request callback or later on the loop thread.
 */
void http_reply(struct http_req *req, int status, const char *type, struct buf *body);

/*
 * A response that is rendered as the client reads it. `pull` appends the next chunk to `out` and
 * returns 1 if more follows, 0 at the end, or -errno to abort the connection. A chunk should exceed
 * LIMIT_HTTP_PIECE only if it is indivisible, such as one object's JSON; above LIMIT_HTTP_ANSWER
 * the connection is aborted. `done` is called exactly once, on success or failure. It may be NULL
 * if `data` belongs to the request, which outlives every call of `pull`.
 */
struct http_pull {
	int (*pull)(void *data, struct buf *out);
	void (*done)(void *data);
	void *data;
};
void http_reply_pull(struct http_req *req, int status, const char *type,
		     const struct http_pull *pull);

/*
 * Starts a streamed response and sends the headers immediately. The stream and `req` are valid
 * until http_stream_end() or http_stream_abort(), even if the client disconnects (see
 * http_req_own()). The queue holds `queue_max` bytes, or LIMIT_HTTP_STREAM if that is 0.
 */
struct http_stream *http_reply_stream(struct http_req *req, int status, const char *type,
				      size_t queue_max);
/*
 * Queues all of the data or none. Returns 0, -ENOBUFS if the queue is full (wait for `drain`),
 * -EMSGSIZE if the data could never fit, or -EPIPE if the client is gone.
 */
int http_stream_write(struct http_stream *st, const void *p, size_t len);
/* Returns the free space in the queue in bytes. */
size_t http_stream_space(const struct http_stream *st);
/* Sets a callback for when a queue that rejected a write is half empty again. */
void http_stream_on_drain(struct http_stream *st, void (*drain)(struct http_stream *st, void *data),
			  void *data);
/* http_stream_end() finishes the response after the queue; http_stream_abort() cuts it off. */
void http_stream_end(struct http_stream *st);
void http_stream_abort(struct http_stream *st);
/* Cuts the response off after the queue. */
void http_stream_fail(struct http_stream *st);

/*
 * Callbacks for a hijacked connection. The response is "101 UPGRADED" if the client requested an
 * upgrade, and otherwise "200 OK" without a length. Raw bytes then flow both ways, including any
 * that the client has already sent. All callbacks come from the loop. `opened` receives the
 * connection, or NULL if the client is already gone, in which case no other callback follows. The
 * request is finished after `opened`.
 */
struct http_hijack_cb {
	void (*opened)(struct http_hijack *h, void *data);
	void (*read)(struct http_hijack *h, const void *p, size_t len, void *data);
	void (*eof)(struct http_hijack *h, void *data);   /* the client has half-closed */
	void (*drain)(struct http_hijack *h, void *data); /* half empty after -ENOBUFS */
	/* Called at most once, on disconnect or shutdown. It must call http_hijack_close(). */
	void (*lost)(struct http_hijack *h, void *data);
	void *data;
	bool keeps_input; /* after a disconnect, `lost` waits until the client's input was read */
};
void http_reply_hijack(struct http_req *req, const char *type, const struct http_hijack_cb *cb);
/* Like http_stream_write(), with a queue of LIMIT_HTTP_STREAM bytes. */
int http_hijack_write(struct http_hijack *h, const void *p, size_t len);
/*
 * Sets a notice that the client receives, however slow it is, if the server stops before all output
 * is sent. The notice replaces the queued writes, so it must be valid between any two writes.
 */
void http_hijack_on_cut(struct http_hijack *h, const void *p, size_t len);
/* Pauses or resumes reading, to apply backpressure when the container is slow. */
void http_hijack_pause(struct http_hijack *h, bool paused);
/* Half-closes the connection once the queue is sent. Reading continues. */
void http_hijack_end(struct http_hijack *h);
/*
 * Sends the queue, then closes and frees the connection. No callback follows. There is no timeout
 * unless the server is stopping (LIMIT_HTTP_LINGER_MS).
 */
void http_hijack_close(struct http_hijack *h);
