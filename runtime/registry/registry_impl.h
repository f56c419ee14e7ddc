/*
 * The definition of struct registry, which is private to runtime/registry.
 */
#pragma once

#include "runtime/registry/registry.h"
#include "runtime/registry/token.h"

struct registry {
	pthread_mutex_t lock;
	struct registry_settings settings; /* protected by the lock */
	struct strs plain;                 /* domains that use plain HTTP; protected by the lock */
	struct tokens *tokens;
	pthread_cond_t upload_ended; /* also broadcast when a push is cancelled */
	unsigned uploads;            /* in progress; protected by the lock */
};

/* Waits for an upload slot. Returns 0 or -ECANCELED. registry_upload_end() releases the slot. */
int registry_upload_begin(struct registry *r, struct cancel *cancel, struct err *e);
void registry_upload_end(struct registry *r);
/* Wakes the threads that wait for a slot, so that they check for cancellation. */
void registry_upload_wake(struct registry *r);

/* Returns whether the domain is known to support only plain HTTP. */
bool registry_is_plain(struct registry *r, const char *domain);
void registry_note_plain(struct registry *r, const char *domain);
