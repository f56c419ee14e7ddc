/*
 * Claims on volumes. See volume_claims.h.
 */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "agent/volume/volume_claims.h"
#include "base/mem.h"

struct volume_claim {
	struct volume_claim *next;
	char *volume;
	char *user; /* a container ID, or NULL for a removal */
};

struct volume_claims {
	pthread_mutex_t lock;
	struct volume_claim *first;
};

struct volume_claims *volume_claims_new(void)
{
	struct volume_claims *c = xcalloc(1, sizeof *c);

	(void)pthread_mutex_init(&c->lock, NULL);
	return c;
}

/* The caller holds the lock. */
static void claim_add(struct volume_claims *c, const char *volume, const char *user)
{
	struct volume_claim *claim = xcalloc(1, sizeof *claim);

	claim->volume = xstrdup(volume);
	claim->user = user ? xstrdup(user) : NULL;
	claim->next = c->first;
	c->first = claim;
}

static struct volume_claim *claim_find(struct volume_claims *c, const char *volume)
{
	struct volume_claim *claim = c->first;

	while (claim && strcmp(claim->volume, volume) != 0)
		claim = claim->next;
	return claim;
}

static void claim_drop(struct volume_claim **at)
{
	struct volume_claim *claim = *at;

	*at = claim->next;
	free(claim->volume);
	free(claim->user);
	free(claim);
}

void volume_claims_free(struct volume_claims *c)
{
	if (!c)
		return;
	while (c->first)
		claim_drop(&c->first);
	(void)pthread_mutex_destroy(&c->lock);
	free(c);
}

int volume_claims_use(struct volume_claims *c, const char *volume, const char *id, struct err *e)
{
	const struct volume_claim *claim;
	int rc = 0;

	pthread_mutex_lock(&c->lock);
	claim = claim_find(c, volume);
	if (claim && !claim->user)
		rc = err_set(e, -EBUSY, "volume %.255s is being removed: try again when it is gone",
			     volume);
	else
		claim_add(c, volume, id);
	pthread_mutex_unlock(&c->lock);
	return rc;
}

void volume_claims_left(struct volume_claims *c, const char *id)
{
	pthread_mutex_lock(&c->lock);
	for (struct volume_claim **at = &c->first; *at;) {
		if ((*at)->user && strcmp((*at)->user, id) == 0)
			claim_drop(at);
		else
			at = &(*at)->next;
	}
	pthread_mutex_unlock(&c->lock);
}

bool volume_claims_users(struct volume_claims *c, const char *volume, struct strs *ret)
{
	bool used = false;

	pthread_mutex_lock(&c->lock);
	for (const struct volume_claim *claim = c->first; claim; claim = claim->next) {
		if (!claim->user || strcmp(claim->volume, volume) != 0)
			continue;
		used = true;
		if (ret)
			strs_add(ret, claim->user);
	}
	pthread_mutex_unlock(&c->lock);
	return used;
}

bool volume_claims_remove(struct volume_claims *c, const char *volume)
{
	bool ret;

	pthread_mutex_lock(&c->lock);
	ret = !claim_find(c, volume);
	if (ret)
		claim_add(c, volume, NULL);
	pthread_mutex_unlock(&c->lock);
	return ret;
}

void volume_claims_removed(struct volume_claims *c, const char *volume)
{
	pthread_mutex_lock(&c->lock);
	for (struct volume_claim **at = &c->first; *at; at = &(*at)->next) {
		if (strcmp((*at)->volume, volume) == 0 && !(*at)->user) {
			claim_drop(at);
			break;
		}
	}
	pthread_mutex_unlock(&c->lock);
}
