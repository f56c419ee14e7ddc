/*
 * Digests that another engine has verified. See store_digest.h.
 */
#include "runtime/image/store/store_digest.h"

#include <string.h>

#include "runtime/image/store/store_impl.h"

int image_add_digest(struct image_store *store, const char *source, const char *target,
		     struct err *e)
{
	auto_store_lock *held = store_lock(store);
	char id[DIGEST_TEXT_LEN + 1], holder[DIGEST_TEXT_LEN + 1];
	auto_ref ref = {0};
	auto_tx tx = {0};
	bool by_id;
	int rc = image_ref_parse(target, &ref, e);

	if (rc < 0)
		return rc;
	if (ref.tag || !ref.digest)
		return err_set(e, -EINVAL, "\"%.200s\" must have a digest and no tag", target);
	rc = store_find(held, source, id, &by_id, e);
	if (rc < 0)
		return rc;
	if (store_find(held, target, holder, &by_id, NULL) == 0 && strcmp(holder, id) != 0)
		return err_set(e, -EEXIST, "%.200s is the name of another image, %.19s", target,
			       holder);
	rc = db_check_space(held->db, 0, e);
	if (rc == 0)
		rc = db_begin_durable(held->db, &tx, e);
	if (rc == 0)
		rc = store_name_put(held, target, id, e);
	return rc < 0 ? rc : db_commit(&tx, e);
}
