/*
 * Requests to URLs that are not a registry's: downloads for builds, the webhook and ACME.
 *
 * It uses the registry client's proxy settings and the system's CA certificates, and blocks.
 */
#pragma once

#include <sys/socket.h>

#include "base/http/http_fetch.h"
#include "runtime/registry/registry.h"

struct download {
	const char *url;  /* http or https; may have a user and password */
	const char *etag; /* of the copy that the caller has, or NULL */
	long stall_s;     /* inactivity timeout */
	/* Receives the body of a successful response. `total` is its length, or 0 if unknown. */
	int (*take)(void *arg, const void *p, size_t n, int64_t total, struct err *e);
	void *arg;
	/* The whole header, or NULL. It follows no redirect to another host or to plain HTTP. */
	const char *authorization;
	/* Called before each connection, also to a proxy; an error prevents it. May be NULL. */
	int (*peer_check)(const struct sockaddr *to, struct err *e);
};

struct download_result {
	int status;
	char *etag;         /* may be NULL; the caller frees it */
	int64_t modified_s; /* Last-Modified, or 0 */
	bool gzip;          /* the body has this Content-Encoding, and was not decoded */
};

/* Follows redirects, and returns 0 for a response with any other status. Messages omit the URL. */
int registry_download(struct registry *r, const struct download *d, struct cancel *cancel,
		      struct download_result *ret, struct err *e);

struct json_post {
	char *url;    /* http or https; a secret */
	char *header; /* one whole line */
	char *json;
	long timeout_ms; /* for the whole request */
};

/*
 * Returns the response's status, or a negative errno. It follows no redirect and reads no body.
 * Messages omit the URL and its host.
 */
int registry_post(struct registry *r, const struct json_post *p, struct cancel *cancel,
		  struct err *e);

struct fetch_extras {
	const char *method; /* NULL for GET, HEAD or POST, as the request implies */
	char *headers[2];   /* whole lines, or NULL */
};

/* Fills the zeroed `ret` even if it fails, with an error of http_fetch_done. */
int registry_fetch(struct registry *r, const struct http_fetch *f,
		   const struct fetch_extras *extras, struct cancel *cancel,
		   struct http_fetched *ret, struct err *e);
void registry_fetched_done(struct http_fetched *r);
