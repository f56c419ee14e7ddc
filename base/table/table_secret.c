/*
 * Finds secrets in an encoded struct. See table_secret.h.
 */
#include "base/table/table_secret.h"

#include "base/table/table_tlv.h"

static bool struct_holds_secret(const struct table *t, const uint8_t *p, size_t n, int depth);

static bool map_entry_holds_secret(const struct table *t, const uint8_t *p, size_t n, int depth)
{
	const uint8_t *end = p + n;
	struct tlv_item item;

	while (item_read(&p, end, &item) == 0)
		if (item.number == 2 && item.n && struct_holds_secret(t, item.p, item.n, depth))
			return true;
	return false;
}

static bool struct_holds_secret(const struct table *t, const uint8_t *p, size_t n, int depth)
{
	const uint8_t *end = p + n;
	struct tlv_item item;
	size_t hint = 0;

	while (depth <= TLV_DEPTH && item_read(&p, end, &item) == 0) {
		const struct field *f = item.n ? field_numbered(t, item.number, &hint) : NULL;

		if (f && (f->flags & FIELD_SECRET))
			return true;
		if (!f || !f->sub)
			continue;
		if (f->type == FIELD_TYPE_MAP
			    ? map_entry_holds_secret(f->sub, item.p, item.n, depth + 1)
			    : struct_holds_secret(f->sub, item.p, item.n, depth + 1))
			return true;
	}
	return false;
}

bool tlv_holds_secret(const struct table *t, const void *p, size_t n)
{
	return struct_holds_secret(t, p, n, 0);
}
