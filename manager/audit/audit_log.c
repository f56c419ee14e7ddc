/*
 * Adding records to the store within their quotas. See audit_log.h.
 */
#include "manager/audit/audit_log.h"

#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/audit.h"
#include "base/mem.h"
#include "manager/store/store_owned.h"

static const size_t quotas[AUDIT_CLASSES] = {
	[AUDIT_HOST] = LIMIT_AUDIT_HOST_RECORDS,
	[AUDIT_ERROR] = LIMIT_AUDIT_ERROR_RECORDS,
	[AUDIT_ANONYMOUS] = LIMIT_AUDIT_ANONYMOUS_RECORDS,
	[AUDIT_SWARM] = LIMIT_AUDIT_SWARM_RECORDS,
};

void audit_log_walk(struct store_walk *w, const struct store *view, enum audit_class cls)
{
	store_walk_owned(w, view, KIND_AUDIT, audit_class_prefix(cls));
}

static size_t class_count(const struct store *view, enum audit_class cls)
{
	return store_owned_count(view, KIND_AUDIT, audit_class_prefix(cls));
}

/* Writes the ID after which the records of a class are dated in the future. */
static void horizon_id(enum audit_class cls, int64_t now_ns, char ret[AUDIT_ID_LEN + 1])
{
	audit_id(cls, now_ns + LIMIT_AUDIT_AHEAD_S * NS_PER_SEC, 0, ret);
}

static bool class_wants(const struct store *view, enum audit_class cls, const char *id,
			int64_t now_ns)
{
	char horizon[AUDIT_ID_LEN + 1];
	const struct object *oldest;
	struct store_walk w;

	if (store_get(view, KIND_AUDIT, id))
		return false;
	if (cls == AUDIT_SWARM || class_count(view, cls) < quotas[cls])
		return true;
	audit_log_walk(&w, view, cls);
	oldest = store_walk_next(&w);
	horizon_id(cls, now_ns, horizon);
	return strcmp(id, oldest->id) > 0 || strcmp(oldest->id, horizon) > 0;
}

bool audit_log_wants(const struct store *view, const char *id, int64_t now_ns)
{
	enum audit_class cls = audit_id_class(id);

	return cls != AUDIT_CLASSES && class_wants(view, cls, id, now_ns);
}

/*
 * Deletes `n` records of a class, oldest first. Records from a clock that was far ahead go before
 * all others, because they would otherwise never become the oldest.
 */
static void class_trim(const struct store *view, enum audit_class cls, size_t n, int64_t now_ns,
		       struct changes *out)
{
	char horizon[AUDIT_ID_LEN + 1];
	const struct object *o;
	struct store_walk w;

	horizon_id(cls, now_ns, horizon);
	store_walk_kind_after(&w, view, KIND_AUDIT, horizon);
	for (; n > 0 && (o = store_walk_next(&w)) && audit_id_class(o->id) == cls; n--)
		changes_delete(out, o);
	audit_log_walk(&w, view, cls);
	for (; n > 0 && (o = store_walk_next(&w)) && strcmp(o->id, horizon) <= 0; n--)
		changes_delete(out, o);
}

static bool is_repeated(const struct audit_record *v, size_t at)
{
	for (size_t i = 0; i < at; i++)
		if (v[i].o.id && strcmp(v[i].o.id, v[at].o.id) == 0)
			return true;
	return false;
}

void audit_log_add(const struct store *view, enum audit_class cls, const struct audit_record *v,
		   size_t n, int64_t now_ns, struct changes *out)
{
	size_t added = 0, total;

	for (size_t i = 0; i < n; i++) {
		struct audit_record *r;

		if (audit_id_class(v[i].o.id) != cls ||
		    !class_wants(view, cls, v[i].o.id, now_ns) || is_repeated(v, i))
			continue;
		r = table_dup(&audit_record_table, &v[i]);
		r->o.kind = KIND_AUDIT;
		r->o.refs = 1;
		audit_record_clean(r);
		changes_create(out, &r->o);
		added++;
	}
	total = class_count(view, cls) + added;
	/* A later version may have a larger quota. Its surplus is not deleted all at once. */
	if (total > quotas[cls])
		class_trim(view, cls, MIN_OF(total - quotas[cls], 2 * added), now_ns, out);
}
