/*
 * Tags for images that were fetched for a task. See store.h.
 */
#include "runtime/image/store/store_impl.h"

int image_tag_copy(struct image_store *store, const char *id, const char *tag, bool released,
		   struct err *e)
{
	/* Naming the image by digest has set tagged_ns. Reset it, unless the image has a tag. */
	static const char mark[] =
		"UPDATE images SET tagged_ns = 0 WHERE id = ?1 AND ?2 IS NOT NULL AND"
		" NOT EXISTS (SELECT 1 FROM names WHERE image = ?1 AND NOT by_digest)";
	static const char name[] =
		"INSERT INTO names (ref, by_digest, image) SELECT ?2, 0, id FROM images"
		" WHERE id = ?1 AND tagged_ns = 0 ON CONFLICT (ref) DO UPDATE SET image = ?1"
		" WHERE names.tagged_ns = 0";
	static const char release[] = STORE_RELEASE_NAMES " AND ref = ?2 AND tagged_ns = 0";
	auto_store_lock *held = store_lock(store);
	auto_free char *text = NULL;
	auto_ref ref = {0};
	auto_tx tx = {0};
	int rc = image_ref_parse(tag, &ref, e);

	if (rc < 0)
		return rc;
	image_ref_default_tag(&ref);
	text = image_ref_text(&ref);
	rc = db_begin_durable(held->db, &tx, e);
	if (rc == 0)
		rc = db_write(held->db, e, mark, DB_TEXT(id), DB_TEXT(text));
	if (rc == 0)
		rc = db_write(held->db, e, name, DB_TEXT(id), DB_TEXT(text));
	if (rc == 0 && released)
		rc = db_write(held->db, e, release, DB_TEXT(id), DB_TEXT(text));
	return rc < 0 ? rc : db_commit(&tx, e);
}
