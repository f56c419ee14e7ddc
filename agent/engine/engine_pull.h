/*
 * What the engine does with registries: pulling images, logging in, asking what is
 * there. Whoever asks for what another
 * is having pulled already looks on. Called by api and by the worker, on the loop thread.
 */
#pragma once

#include "agent/engine/engine.h"
#include "runtime/registry/inspect.h"
#include "runtime/registry/pull.h"

/* The operator's settings, from the next request on. */
void engine_registry_set(struct engine *e, const struct registry_settings *settings);
/* A copy of them, with what was not set filled in. */
void engine_registry_settings(struct engine *e, struct registry_settings *ret);

/* Reads the registry credentials of a service into the empty `ret`. */
void engine_login_read(const struct bytes *auth, struct registry_login *ret);

struct engine_pull;

struct engine_pull_ops {
	/* How far it is, ten times a second and once before the end. May be NULL. */
	void (*look)(void *arg, const struct pull_view *view);
	/* Comes once, never from within the call that asks. */
	void (*done)(void *arg, int status, const struct pull_result *results, size_t n,
		     const struct err *e);
};

/* -EINVAL for what is no reference, -EAGAIN when too many are under way. */
int engine_image_pull(struct engine *e, const char *ref, const struct pull_options *options,
		      const struct engine_pull_ops *ops, void *arg, struct engine_pull **ret,
		      struct err *err);
/* Nobody is told any more; without anybody the pull ends. */
void engine_image_pull_leave(struct engine_pull *p);

/* `identity` is the registry's token in place of the password, or NULL. */
typedef void (*engine_logged_in)(void *arg, int status, const char *identity, const struct err *e);
void engine_registry_login(struct engine *e, const struct registry_login *login,
			   engine_logged_in done, void *arg);

/* See registry_inspect(). `image` lives during the call. `login` may be NULL. */
typedef void (*engine_registry_cb)(void *arg, int status, const struct registry_image *image,
				   const struct err *e);
void engine_registry_inspect(struct engine *e, const char *ref, const struct registry_login *login,
			     bool with_id, engine_registry_cb done, void *arg);
