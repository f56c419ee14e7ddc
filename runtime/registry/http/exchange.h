/*
 * A single blocking HTTP request to a registry, made with libcurl.
 *
 * An exchange is one request and its response. Redirects, authentication and retries are left to
 * request.h. This header is private to runtime/registry.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "base/cancel.h"
#include "runtime/registry/http/challenge.h"
#include "runtime/registry/policy/policy.h"
#include "runtime/registry/http/refusal.h"

#define PROXY_LOGIN_MESSAGE                                                                \
	"the proxy returned HTTP status 407 (Proxy Authentication Required): put a valid " \
	"USER:PASSWORD@ into the daemon's proxy URL"

/* A connection that is kept alive between requests. It belongs to one thread. */
struct registry_conn;
/* Creates a connection. `settings` and `cancel` are borrowed and must outlive it. */
struct registry_conn *registry_conn_new(const struct registry_settings *settings,
					struct cancel *cancel);
void registry_conn_free(struct registry_conn *conn);
struct cancel *registry_conn_cancel(struct registry_conn *conn);

struct exchange {
	const char *method; /* NULL: GET */
	const char *url;
	const struct origin *registry; /* whose directory in certs.d applies, besides the URL's */
	bool unverified;               /* skip TLS certificate verification */
	bool brief;                    /* wait no longer for a response than during a stall */
	const char *user_agent;        /* or NULL for the default */
	const char *accept;            /* or NULL */
	const char *authorization;     /* the header's value, or NULL */
	const uint64_t *from;          /* request the body from this offset on, or NULL */
	bool once;                     /* for request.h: do not retry */
	bool upload;                   /* for request.h: `url` is that of an upload session */
	/*
	 * The request body has the content type `type` and is `size` bytes long. It comes from
	 * `text` or, if `sends` is set, from `file` at offset `at`. `range` is the Content-Range
	 * header.
	 */
	const char *type;
	const char *text;
	int64_t size;
	int file; /* used only if `sends` is set */
	bool sends;
	uint64_t at;
	const char *range;
	void (*sent)(void *arg, uint64_t n); /* upload progress, or NULL */
	/*
	 * Receives the body of a response with a status below 300. Returning -errno aborts the
	 * exchange. If NULL, the body is stored in the response's `text`.
	 */
	int (*take)(void *arg, const void *p, size_t n);
	void *arg;
};

struct response {
	int status;
	char code[REFUSAL_CODE]; /* the registry's error code, such as "NAME_UNKNOWN" */
	char *type;
	char *location; /* absolute, even if the registry sent a relative URL */
	char *link;     /* the absolute URL of the next page (Link, rel="next"), or NULL */
	char *digest;
	char *range;            /* the bytes of an upload that the registry has received */
	int64_t length;         /* Content-Length, or -1 */
	bool begun;             /* for the caller, to note that the body has begun */
	uint64_t from;          /* the offset from Content-Range, or 0 */
	int64_t wait_s;         /* Retry-After, or -1 */
	bool connected;         /* the connection was established, including TLS */
	struct failure failure; /* set after an error */
	struct challenge challenge;
	struct buf text; /* at most LIMIT_IMAGE_CONFIG bytes */
};
void response_done(struct response *a);

/*
 * Performs the exchange. Returns 0 for a response with any status; free it with response_done().
 *
 * Errors: -ECANCELED, -EHOSTUNREACH (unknown host), -ECONNREFUSED, -EPROTO (TLS failed, or the peer
 * does not speak HTTP), -EKEYREJECTED (untrusted certificate), -ECONNRESET, -ETIMEDOUT, -EMSGSIZE,
 * -EINVAL (unusable files in certs.d), or the error from `take`. `ret` then has nothing to free,
 * and only `connected` and `failure` are set.
 */
int registry_conn_exchange(struct registry_conn *conn, const struct exchange *x,
			   struct response *ret, struct err *e);
