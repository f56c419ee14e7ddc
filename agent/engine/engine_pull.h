/*
 * Pulling images, logging in to registries and inspecting remote images.
 *
 * A request for an image that is already being pulled joins that pull. The API and the worker call
 * this on the event loop.
 */
#pragma once

#include "agent/engine/engine.h"
#include "base/http/http_fetch.h"
#include "runtime/registry/pull/inspect.h"
#include "runtime/registry/pull/pull.h"

/* Replaces the registry settings, starting with the next request. */
void engine_registry_set(struct engine *engine, const struct registry_settings *settings);
/* Copies the settings into `ret`, with defaults filled in. */
void engine_registry_settings(struct engine *engine, struct registry_settings *ret);

/* Parses a service's registry credentials into the zeroed `ret`. */
void engine_login_read(const struct bytes *auth, struct registry_login *ret);

struct engine_pull;

struct engine_pull_ops {
	/* Reports progress ten times a second, and once before `done`. May be NULL. */
	void (*progress)(void *arg, const struct pull_view *view);
	/* Called once, never synchronously. */
	void (*done)(void *arg, int status, const struct pull_result *results, size_t n,
		     const struct err *e);
};

/*
 * Starts, queues or joins a pull. Returns -EINVAL for an invalid reference, or -EAGAIN if the queue
 * is full.
 */
int engine_image_pull(struct engine *engine, const char *ref, const struct pull_options *options,
		      const struct engine_pull_ops *ops, void *arg, struct engine_pull **ret,
		      struct err *err);
/* Stops this caller's callbacks. The pull is cancelled when its last caller leaves. */
void engine_image_pull_leave(struct engine_pull *p);

/* `identity` is a token that the registry issued to replace the password, or NULL. */
typedef void (*engine_logged_in)(void *arg, int status, const char *identity, const struct err *e);
void engine_registry_login(struct engine *engine, const struct registry_login *login,
			   engine_logged_in done, void *arg);

/* The result of registry_inspect(). `image` is valid during the callback. `login` may be NULL. */
typedef void (*engine_registry_cb)(void *arg, int status, const struct registry_image *image,
				   const struct err *e);
void engine_registry_inspect(struct engine *engine, const char *ref,
			     const struct registry_login *login, bool with_id,
			     engine_registry_cb done, void *arg);

/*
 * Posts JSON with one more header line, using the registries' proxies. `done` gets the HTTP status
 * or a negative errno. The arguments are copied. Returns a handle that is valid until `done`.
 */
void *engine_post(struct engine *engine, const struct bytes *url, const char *header,
		  const char *json, long timeout_ms, engine_done done, void *arg);
/* Implements `start` of struct http_fetcher. */
void *engine_fetch(struct engine *engine, const struct http_fetch *f, http_fetch_done done,
		   void *arg);
/* Implements `start` of struct dns_updater. */
struct dns_change;
void *engine_dns_change(struct engine *engine, const struct dns_change *c, engine_done done,
			void *arg);
/* Receives the digest, or NULL with `e` and the registry's Retry-After, which may be negative. */
typedef void (*engine_tag_polled)(void *arg, const char *digest, int64_t wait_s,
				  const struct err *e);
/*
 * Sends a HEAD request for the tag, and copies its arguments. Calls `done` later, from the event
 * loop. Returns a handle that is valid until then.
 */
void *engine_tag_poll(struct engine *engine, const char *tag, const struct bytes *auth,
		      engine_tag_polled done, void *arg);
/*
 * Checks that a pull of `ref` would find an image for this host, and copies its arguments. Calls
 * `done` later, with the errors of a pull. Returns a handle that is valid until then.
 */
void *engine_registry_probe(struct engine *engine, const char *ref, const struct bytes *auth,
			    engine_done done, void *arg);
/* Aborts a post, a fetch, a change, a poll or a probe, and suppresses its `done`. */
void engine_post_cancel(void *handle);
