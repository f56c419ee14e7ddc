/*
 * The definition of struct registry, which is private to runtime/registry.
 */
#pragma once

#include "runtime/image/format/digest.h"
#include "runtime/registry/registry.h"
#include "runtime/registry/token.h"

struct registry {
	pthread_mutex_t lock;
	struct registry_settings settings; /* protected by the lock */
	struct tokens *tokens;
	struct tokens *tls_hosts;    /* when each registry last answered HTTPS, in milliseconds */
	struct tokens *known_hosts;  /* the registries that have served this daemon */
	pthread_cond_t upload_ended; /* also broadcast when a push is cancelled */
	unsigned uploads;            /* in progress; protected by the lock */
};

/* Waits for an upload slot. Returns 0 or -ECANCELED. registry_upload_end() releases the slot. */
int registry_upload_begin(struct registry *r, struct cancel *cancel, struct err *e);
void registry_upload_end(struct registry *r);
/* Wakes the threads that wait for a slot, so that they check for cancellation. */
void registry_upload_wake(struct registry *r);

/* Computes a digest that identifies the credentials. */
void registry_login_digest(const struct registry_login *creds, char ret[DIGEST_TEXT_LEN + 1]);
