/*
 * The client behind a request, and control over its connection.
 *
 * A connection to a TLS listener is on probation until a request on it is admitted. Until then it
 * may use only a small, fixed amount of memory and time, and is closed after one response.
 */
#pragma once

#include "base/crypt/x509.h"
#include "base/http/http_server.h"

enum http_transport { HTTP_UNIX, HTTP_UNIX_READ_ONLY, HTTP_PLAIN_TCP, HTTP_TLS };

#define HTTP_ADDRESS_MAX 64

struct http_peer {
	enum http_transport transport;
	bool proxied; /* HTTP_TLS: a proxy has terminated TLS and reported the address */
	char address[HTTP_ADDRESS_MAX];     /* "IP:PORT", or "pid PID" on a Unix socket */
	char user[sizeof "uid 4294967295"]; /* on a Unix socket */
	/*
	 * TLS: the client's certificate and its intermediates, or none. The handshake proves only
	 * that the client holds the key. The caller must verify the chain.
	 */
	struct certs chain;
};

/* Makes all TCP listeners speak TLS. Call it once, before adding any. */
int http_server_use_tls(struct http_server *s, struct err *e);
/*
 * Like http_server_listen(), for a Unix socket whose clients have HTTP_UNIX_READ_ONLY. If systemd
 * has passed that socket, it becomes read-only even if "fd://" has added it.
 */
int http_server_listen_read_only(struct http_server *s, const char *path, const char *group,
				 struct err *e);
/*
 * Serves a connection from a trusted proxy that has terminated TLS, and takes ownership of the
 * non-blocking `fd`. Its first line must be that of the PROXY protocol, version 1. The client is
 * treated as one of a TLS listener that has no certificate. Add all TCP listeners before this.
 */
void http_server_accept_proxied(struct http_server *s, int fd);
/* Calls `each` with the "IP:PORT" of every TCP listener that has no TLS. */
void http_server_plain_tcp(const struct http_server *s,
			   void (*each)(void *arg, const char *address), void *arg);

/* Returns the request's client. The result is valid as long as the request. */
const struct http_peer *http_req_peer(const struct http_req *req);
/* Returns a number that handlers may keep with the request's connection. It is 0 at first. */
uint64_t *http_req_mark(struct http_req *req);

/*
 * Ends the probation of the request's TLS connection, and labels the connection with a copy of
 * `credential` for http_server_disconnect(). The label replaces that of an earlier request, and
 * stays through a hijack or an upgrade. It does nothing on other transports.
 *
 * The connection counts towards the share of `account`, which is the same for all credentials of
 * one client. NULL keeps the account of an admitted connection. Returns -EMFILE if the account may
 * not have another connection; the request must then be refused.
 */
int http_req_admit(struct http_req *req, const char *credential, const char *account);
/*
 * Lets the body of a request on probation arrive, within the time that its headers had. The handler
 * must not buffer it. It does nothing on other connections.
 */
void http_req_allow_body(struct http_req *req);
/* Closes each admitted connection for which `revoked` returns true, whatever it is doing. */
void http_server_disconnect(struct http_server *s,
			    bool (*revoked)(void *arg, const char *credential), void *arg);

/*
 * Sets the certificate that new TLS connections are served with: a PEM chain and its PEM key. With
 * NULL, and before the first call, handshakes fail. On failure the previous one stays in use.
 */
int http_server_certificate(struct http_server *s, const char *chain, const char *key,
			    struct err *e);

/* Calls `replied` once, when a response of any kind is started. 101 stands for a hijack. */
void http_req_on_reply(struct http_req *req, void (*replied)(void *arg, int status), void *arg);
/* Omits the headers of http_server_header() from this response. */
void http_reply_anonymous(struct http_req *req);
