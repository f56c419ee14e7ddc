/*
 * One HTTP request to a registry and its answer, by libcurl, on a thread that may wait. Follows no
 * redirect, knows no login and tries nothing twice: see ask.h. Used inside runtime/registry only.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "runtime/registry/cancel.h"
#include "runtime/registry/challenge.h"
#include "runtime/registry/settings.h"

/* What a thread has of a connection: it stays open from one request to the next. */
struct registry_conn;
struct registry_conn *registry_conn_new(const struct registry_settings *settings,
					struct cancel *cancel);
void registry_conn_free(struct registry_conn *conn);
struct cancel *registry_conn_cancel(struct registry_conn *conn);

struct exchange {
	const char *method; /* NULL: GET */
	const char *url;
	const char *certs;         /* a folder of certs.d for this host; NULL: none */
	bool unverified;           /* any certificate will do */
	const char *accept;        /* or NULL */
	const char *authorization; /* the header's value, or NULL */
	uint64_t from;             /* asks for the bytes from here on */
	/*
	 * What is sent: a text of `type`, or `size` bytes of a file, from a place in it on, with
	 * what Content-Range says of them.
	 */
	const char *type;
	const char *text;
	int64_t size;
	int file; /* counts when `sends` */
	bool sends;
	uint64_t at;
	const char *range;
	void (*sent)(void *arg, uint64_t n); /* how much of it has gone out; or NULL */
	long stall_s; /* without a byte, until it is given up; 0: the usual */
	/* Takes the body of an answer below 300; its -errno ends the exchange. NULL: it is kept. */
	int (*take)(void *arg, const void *p, size_t n);
	void *arg;
};

struct response {
	int status;
	char *type;
	char *location; /* whole, also when the registry sent a part of an address */
	char *digest;
	char *range;    /* of an upload: what has arrived */
	int64_t length; /* as announced; -1 */
	bool begun;     /* who takes the body has seen its first bytes: his own mark */
	uint64_t from;  /* where the body begins in the whole: 0 unless the answer says so */
	int64_t wait_s; /* Retry-After; -1 */
	struct challenge challenge;
	struct buf text; /* at most LIMIT_IMAGE_CONFIG */
};
void response_done(struct response *a);

/*
 * 0 with an answer of any status, or: -ECANCELED, -EHOSTUNREACH (no such host), -ECONNREFUSED,
 * -EPROTO (TLS; no HTTP), -EKEYREJECTED (its certificate is not trusted), -ECONNRESET, -ETIMEDOUT,
 * -EMSGSIZE, or what `take` returned.
 */
int registry_conn_exchange(struct registry_conn *conn, const struct exchange *x,
			   struct response *ret, struct err *e);
