/*
 * Polls the tags of services that have the label shoal.image.follow, on the leader.
 *
 * Services with the same tag and the same credentials share a poll. A result that differs from a
 * service's stored state is written with CONTROL_IMAGE_FOLLOW. A digest that is due
 * (manager/rules/service_follow.h) is then deployed with an ordinary update, whose caller is the
 * state's owner. Without such a service, no timer runs.
 */
#pragma once

#include "base/table/table.h"

struct manager;
struct image_follower;

/* Receives the digest, or NULL with `e` and the registry's Retry-After, which may be negative. */
typedef void (*tag_polled)(void *arg, const char *digest, int64_t wait_s, const struct err *e);

struct tag_transport {
	/*
	 * Sends a HEAD request for the tag, and copies its arguments. Calls `done` later, from the
	 * event loop. Returns a handle that is valid until then.
	 */
	void *(*poll)(void *arg, const char *tag, const struct bytes *auth, tag_polled done,
		      void *done_arg);
	/* Aborts a request and suppresses its `done`. */
	void (*cancel)(void *handle);
};

struct image_follower *image_follower_new(struct manager *m, const struct tag_transport *t,
					  void *arg);
/* Call it when this manager gains or loses the leadership. Both functions accept NULL. */
void image_follower_restart(struct image_follower *f);
void image_follower_free(struct image_follower *f);
