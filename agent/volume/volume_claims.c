/*
 * Claims on volumes. See volume_claims.h.
 */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "agent/volume/volume_claims.h"
#include "base/limits/transfer.h"
#include "base/mem.h"
#include "base/str.h"

struct volume_claim {
	struct volume_claim *next;
	char *volume;
	char *user; /* a container ID, a description of a transfer, or NULL for a removal */
	enum volume_access access; /* 0 unless it is a transfer */
	bool fills;                /* the container's creation copies its image's files into it */
};

struct volume_claims {
	pthread_mutex_t lock;
	struct volume_claim *first;
	unsigned transfers;
	char *unrecorded; /* the directory of a container without a record, or NULL */
	struct service_claims services;
};

struct volume_claims *volume_claims_new(void)
{
	struct volume_claims *c = xcalloc(1, sizeof *c);

	(void)pthread_mutex_init(&c->lock, NULL);
	return c;
}

void volume_claims_unrecorded(struct volume_claims *c, const char *dir)
{
	str_set(&c->unrecorded, dir);
}

int volume_claims_check_known(const struct volume_claims *c, struct err *e)
{
	if (!c->unrecorded)
		return 0;
	return err_set(e, -EBUSY,
		       "cannot tell which volumes are unused, because %.255s has no record in "
		       "containers.db; restore a newer containers.db or delete such directories, "
		       "and restart the daemon, or remove volumes by name",
		       c->unrecorded);
}

struct service_claims *volume_claims_services(struct volume_claims *c)
{
	return &c->services;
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

static int claim_refuse(const struct volume_claim *transfer, int code, struct err *e)
{
	return err_set(e, code, "volume %.255s is being %s: try again when that has finished",
		       transfer->volume,
		       transfer->access == VOLUME_IMPORT ? "imported" : "exported");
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
	free(c->unrecorded);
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
	else if (claim && claim->access == VOLUME_IMPORT)
		rc = claim_refuse(claim, -EBUSY, e);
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

void volume_claims_fill(struct volume_claims *c, const char *volume, const char *id)
{
	pthread_mutex_lock(&c->lock);
	for (struct volume_claim *claim = c->first; claim; claim = claim->next)
		claim->fills |= str_same(claim->user, id) && strcmp(claim->volume, volume) == 0;
	pthread_mutex_unlock(&c->lock);
}

bool volume_claims_write(struct volume_claims *c, const char *volume)
{
	bool writes = false;

	pthread_mutex_lock(&c->lock);
	for (const struct volume_claim *claim = c->first; claim; claim = claim->next)
		writes |= (claim->fills || claim->access == VOLUME_IMPORT) &&
			  strcmp(claim->volume, volume) == 0;
	pthread_mutex_unlock(&c->lock);
	return writes;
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

/* The caller holds the lock. A container that is being created may be populating the volume. */
static int transfer_check(const struct volume_claims *c, const char *volume,
			  enum volume_access access, struct err *e)
{
	for (const struct volume_claim *claim = c->first; claim; claim = claim->next) {
		if (strcmp(claim->volume, volume) != 0)
			continue;
		if (!claim->user)
			return err_set(e, -EBUSY, "it is being removed");
		if (!claim->access && access != VOLUME_EXPORT_LIVE)
			return err_set(e, -EBUSY,
				       "container %.12s is being created with it; try again",
				       claim->user);
		if (access == VOLUME_IMPORT || claim->access == VOLUME_IMPORT)
			return err_set(e, -EBUSY, "it has an %s; try again when that has finished",
				       claim->user);
	}
	if (c->transfers >= LIMIT_VOLUME_TRANSFERS)
		return err_set(e, -EAGAIN,
			       "too many exports and imports are in progress (limit %d); try again "
			       "when one has finished",
			       LIMIT_VOLUME_TRANSFERS);
	return 0;
}

int volume_claims_transfer(struct volume_claims *c, const char *volume, enum volume_access access,
			   struct err *e)
{
	int rc;

	pthread_mutex_lock(&c->lock);
	rc = transfer_check(c, volume, access, e);
	if (rc == 0) {
		claim_add(c, volume,
			  access == VOLUME_IMPORT ? "import in progress" : "export in progress");
		c->first->access = access;
		c->transfers++;
	}
	pthread_mutex_unlock(&c->lock);
	return rc;
}

void volume_claims_transferred(struct volume_claims *c, const char *volume,
			       enum volume_access access)
{
	pthread_mutex_lock(&c->lock);
	for (struct volume_claim **at = &c->first; *at; at = &(*at)->next) {
		if ((*at)->access == access && strcmp((*at)->volume, volume) == 0) {
			claim_drop(at);
			c->transfers--;
			break;
		}
	}
	pthread_mutex_unlock(&c->lock);
}

int volume_claims_check_mount(struct volume_claims *c, const char *volume, bool writable,
			      struct err *e)
{
	const enum volume_access prevents = writable ? VOLUME_EXPORT : VOLUME_IMPORT;
	int rc = 0;

	pthread_mutex_lock(&c->lock);
	for (const struct volume_claim *claim = c->first; claim && rc == 0; claim = claim->next)
		if (claim->access >= prevents && strcmp(claim->volume, volume) == 0)
			rc = claim_refuse(claim, -EAGAIN, e);
	pthread_mutex_unlock(&c->lock);
	return rc;
}
