/*
 * Claims on cache keys, and the memo of file digests. See shared.h.
 */
#include "builder/solve/shared.h"

#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "base/mem.h"

/* The last three hex digits of a key select its only slot. */
#define MEMO_SLOT_DIGITS 3
#define MEMO_SLOTS (1u << (4 * MEMO_SLOT_DIGITS))

struct memo_slot {
	char key[DIGEST_TEXT_LEN + 1], value[DIGEST_TEXT_LEN + 1];
};

struct solve_shared {
	pthread_mutex_t lock;
	pthread_cond_t released;
	struct key_claim *claims;
	struct memo_slot *memo; /* allocated on first use */
};

struct solve_shared *solve_shared_new(void)
{
	struct solve_shared *shared = xcalloc(1, sizeof *shared);

	(void)pthread_mutex_init(&shared->lock, NULL);
	(void)pthread_cond_init(&shared->released, NULL);
	return shared;
}

void solve_shared_free(struct solve_shared *shared)
{
	(void)pthread_cond_destroy(&shared->released);
	(void)pthread_mutex_destroy(&shared->lock);
	free(shared->memo);
	free(shared);
}

struct waiter {
	struct solve_shared *shared;
	bool cancelled;
};

static void waiter_cancel(void *arg)
{
	struct waiter *w = arg;

	(void)pthread_mutex_lock(&w->shared->lock);
	w->cancelled = true;
	(void)pthread_cond_broadcast(&w->shared->released);
	(void)pthread_mutex_unlock(&w->shared->lock);
}

static bool is_claimed(const struct solve_shared *shared, const char *key)
{
	for (const struct key_claim *c = shared->claims; c; c = c->next)
		if (strcmp(c->key, key) == 0)
			return true;
	return false;
}

int key_claim(struct solve_shared *shared, const char *key, struct cancel *cancel,
	      struct key_claim *ret, struct err *e)
{
	struct waiter w = {.shared = shared};
	struct cancel_watch watch;

	*ret = (struct key_claim){.key = key};
	cancel_watch(cancel, &watch, waiter_cancel, &w);
	(void)pthread_mutex_lock(&shared->lock);
	while (!w.cancelled && is_claimed(shared, key))
		(void)pthread_cond_wait(&shared->released, &shared->lock);
	if (!w.cancelled) {
		ret->shared = shared;
		LL_PREPEND(shared->claims, ret);
	}
	(void)pthread_mutex_unlock(&shared->lock);
	cancel_unwatch(&watch);
	return ret->shared ? 0 : cancel_check(cancel, e);
}

void key_release(struct key_claim *claim)
{
	struct solve_shared *shared = TAKE_PTR(claim->shared);

	if (!shared)
		return;
	(void)pthread_mutex_lock(&shared->lock);
	LL_DELETE(shared->claims, claim);
	(void)pthread_cond_broadcast(&shared->released);
	(void)pthread_mutex_unlock(&shared->lock);
}

/* The caller holds the lock. */
static struct memo_slot *memo_slot(struct solve_shared *shared, const char *key)
{
	if (!shared->memo)
		shared->memo = xcalloc(MEMO_SLOTS, sizeof *shared->memo);
	return &shared->memo[strtoul(key + DIGEST_TEXT_LEN - MEMO_SLOT_DIGITS, NULL, 16)];
}

bool memo_get(struct solve_shared *shared, const char *key, char ret[DIGEST_TEXT_LEN + 1])
{
	const struct memo_slot *slot;
	bool found;

	(void)pthread_mutex_lock(&shared->lock);
	slot = memo_slot(shared, key);
	found = strcmp(slot->key, key) == 0;
	if (found)
		memcpy(ret, slot->value, sizeof slot->value);
	(void)pthread_mutex_unlock(&shared->lock);
	return found;
}

void memo_put(struct solve_shared *shared, const char *key, const char *value)
{
	struct memo_slot *slot;

	(void)pthread_mutex_lock(&shared->lock);
	slot = memo_slot(shared, key);
	(void)snprintf(slot->key, sizeof slot->key, "%s", key);
	(void)snprintf(slot->value, sizeof slot->value, "%s", value);
	(void)pthread_mutex_unlock(&shared->lock);
}
