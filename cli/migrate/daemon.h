/*
 * Requests to one of the daemons of a migration.
 *
 * A migration talks to Docker and to Shoal, and passes objects from one to the other. It therefore
 * keeps them as JSON and uses each daemon's newest API version: a struct or an older version would
 * drop the fields that it does not know, instead of letting Shoal refuse them.
 */
#pragma once

#include <jansson.h>

#include "base/buf.h"
#include "cli/endpoint.h"

struct daemon {
	const char *kind; /* "Docker" or "Shoal" */
	char *url;
	struct http_client *http;
	long timeout_ms; /* for a request, a silent stream or a wait */
	json_t *info;
	char *helper; /* ID of the helper image, once it has been imported */
	char *login;  /* auth header for the next request only */
};

/* Connects to the daemon. Call daemon_done() even after a failure. */
int daemon_open(struct daemon *d, const char *kind, const struct cli_endpoint *endpoint,
		long timeout_ms, struct err *e);
void daemon_done(struct daemon *d);

/* Sends a request. Fails like call_send(), and names the daemon. `ret` may be NULL. */
int daemon_send(struct daemon *d, const struct http_call *call, struct http_answer *ret,
		struct err *e);
/*
 * Sends `body`, which may be NULL, to the path `pattern`, in which each '%' stands for an argument
 * that is URL-encoded. Unless `ret` is NULL, replaces `*ret` with the response.
 */
int daemon_call(struct daemon *d, const char *method, const json_t *body, json_t **ret,
		struct err *e, const char *pattern, ...);
#define daemon_get(d, ret, e, ...) daemon_call(d, "GET", NULL, ret, e, __VA_ARGS__)
#define daemon_post(d, body, ret, e, ...) daemon_call(d, "POST", body, ret, e, __VA_ARGS__)
/* Deletes the object `name`, if it exists. */
int daemon_delete(struct daemon *d, const char *pattern, const char *name, struct err *e);
/* Replaces the spec of `object`. Fails if the object has changed since it was read. */
int daemon_update(struct daemon *d, const char *family, const json_t *object, const json_t *spec,
		  struct err *e);
/* Replaces `*ret` with the objects of `family` that match one filter. */
int daemon_list(struct daemon *d, const char *family, const char *key, const char *value,
		json_t **ret, struct err *e);
/*
 * Calls `check` until it returns something other than -EINPROGRESS, which it sets with a message
 * that says what is missing. Returns -ETIMEDOUT with the last message after the daemon's timeout.
 */
int daemon_wait(struct daemon *d, int (*check)(struct daemon *d, const void *arg, struct err *e),
		const void *arg, struct err *e);

/* These look up a dotted path such as "Spec.Name". A missing value is NULL, "", 0 or false. */
json_t *doc_at(const json_t *doc, const char *path);
const char *doc_text(const json_t *doc, const char *path);
json_int_t doc_int(const json_t *doc, const char *path);
bool doc_is(const json_t *doc, const char *path, const char *text);
/* Returns the label `key` of a spec, volume or network, or NULL. */
const char *doc_label(const json_t *doc, const char *key);
/* Sets the value at `path` and creates the objects that lead to it. Takes over `value`. */
void doc_put(json_t *doc, const char *path, json_t *value);
/* Sets a label, or removes it if `value` is NULL. */
void doc_label_put(json_t *doc, const char *key, const char *value);
/* Returns the first element of `list` that has `text` at `path`, or NULL. */
json_t *doc_find(const json_t *list, const char *path, const char *text);

#define DOC_EACH(item, list)                                                    \
	for (size_t item##_i = 0; item##_i < json_array_size(list); item##_i++) \
		for (json_t *item = json_array_get(list, item##_i); item; item = NULL)
