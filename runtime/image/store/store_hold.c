/*
 * Holding images for tasks that have no container yet. See store_hold.h.
 *
 * A hold that is added during a removal may come too late for it. The task's lookup then waits for
 * the store's lock and finds the image missing, so the task pulls it.
 */
#include "runtime/image/store/store_hold.h"

#include <string.h>
#include <utlist.h>

#include "runtime/image/store/store_impl.h"

void image_hold_add(struct image_store *store, struct image_hold *hold, const char *ref)
{
	if (!ref || strs_has(&hold->refs, ref))
		return;
	(void)pthread_mutex_lock(&store->holds_lock);
	if (hold->refs.n == 0)
		DL_APPEND(store->holds, hold);
	strs_add(&hold->refs, ref);
	(void)pthread_mutex_unlock(&store->holds_lock);
}

void image_hold_release(struct image_store *store, struct image_hold *hold)
{
	if (hold->refs.n == 0)
		return;
	(void)pthread_mutex_lock(&store->holds_lock);
	DL_DELETE(store->holds, hold);
	(void)pthread_mutex_unlock(&store->holds_lock);
	strs_done(&hold->refs);
}

bool store_is_held(struct image_store *store, const char *id)
{
	char found[DIGEST_TEXT_LEN + 1];
	struct strmap refs = {0};
	bool held = false, by_id;

	(void)pthread_mutex_lock(&store->holds_lock);
	for (const struct image_hold *hold = store->holds; hold; hold = hold->next)
		STRS_EACH (ref, &hold->refs)
			strmap_set(&refs, ref, "");
	(void)pthread_mutex_unlock(&store->holds_lock);
	for (size_t i = 0; !held && i < refs.n; i++)
		held = store_find(store, refs.v[i].key, found, &by_id, NULL) == 0 &&
		       strcmp(found, id) == 0;
	strmap_done(&refs);
	return held;
}
