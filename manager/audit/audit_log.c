/*
 * Adding records to the store within their quotas. See audit_log.h.
 */
#include "manager/audit/audit_log.h"

#include <string.h>

#include "base/limits/swarm/audit.h"
#include "base/mem.h"
#include "base/time/retention.h"
#include "manager/store/store_owned.h"
#include "model/audit/shares.h"

static const size_t quotas[AUDIT_CLASSES] = {
	[AUDIT_HOST] = LIMIT_AUDIT_HOST_RECORDS,
	[AUDIT_ERROR] = LIMIT_AUDIT_ERROR_RECORDS,
	[AUDIT_ANONYMOUS] = LIMIT_AUDIT_ANONYMOUS_RECORDS,
	[AUDIT_SWARM] = LIMIT_AUDIT_SWARM_RECORDS,
};

static size_t class_quota(enum audit_class cls)
{
	return retention_records(quotas[cls]);
}

void audit_log_walk(struct store_walk *w, const struct store *view, enum audit_class cls)
{
	store_walk_owned(w, view, KIND_AUDIT, audit_class_prefix(cls));
}

static size_t class_count(const struct store *view, enum audit_class cls)
{
	return store_owned_count(view, KIND_AUDIT, audit_class_prefix(cls));
}

/* Returns how many records a full class retains when `added` new ones arrive. */
static size_t class_retained(enum audit_class cls, size_t added)
{
	return class_quota(cls) - class_quota(cls) / LIMIT_AUDIT_TRIM_PART -
	       MIN_OF(added, (size_t)LIMIT_AUDIT_BATCH);
}

static bool class_wants(const struct store *view, enum audit_class cls, const char *id,
			int64_t now_ns)
{
	const struct object *oldest;
	struct audit_period period;
	struct store_walk w;

	if (store_get(view, KIND_AUDIT, id))
		return false;
	if (class_count(view, cls) < class_retained(cls, 0))
		return true;
	audit_log_walk(&w, view, cls);
	oldest = store_walk_next(&w);
	period = audit_period_at(now_ns);
	return strcmp(id, oldest->id) > 0 || audit_id_compare(oldest->id, period.last) > 0;
}

bool audit_log_wants(const struct store *view, const char *id, int64_t now_ns)
{
	enum audit_class cls = audit_id_class(id);

	return cls != AUDIT_CLASSES && class_wants(view, cls, id, now_ns);
}

static bool class_has_expired(const struct store *view, enum audit_class cls,
			      const struct audit_period *period)
{
	struct audit_period own = *period;
	const struct object *oldest, *ahead;
	struct store_walk w;

	audit_log_walk(&w, view, cls);
	oldest = store_walk_next(&w);
	*own.last = *audit_class_prefix(cls);
	store_walk_kind_after(&w, view, KIND_AUDIT, own.last);
	ahead = store_walk_next(&w);
	return !audit_period_has(period, oldest->id) || (ahead && audit_id_class(ahead->id) == cls);
}

/* Caches the account, so that later trims read only the beginning of a record. */
static uint64_t record_account(const struct audit_record *record)
{
	struct audit_record *r = (struct audit_record *)(uintptr_t)record;

	if (!r->account)
		r->account = audit_account(&r->caller, r->changes.n > 0);
	return r->account;
}

/*
 * Makes space in a class of `count` records. That visits all of them, so it frees enough for many
 * writes. A write that fills its entry leaves this to the next, unless the class is far too large.
 */
static void class_trim(const struct store *view, enum audit_class cls, size_t count, size_t added,
		       int64_t now_ns, struct changes *out)
{
	auto_free struct audit_charge *charges = xcalloc(count, sizeof *charges);
	size_t excess = count - class_retained(cls, added);
	size_t required = count > class_quota(cls) + class_quota(cls) / 2 ? added : 0;
	const struct audit_period period = audit_period_at(now_ns);
	const struct audit_record *r;
	bool any_expired = class_has_expired(view, cls, &period);
	struct store_walk w;

	/* `count` ends both walks, which saves comparing each ID with the class. */
	store_walk_kind_after(&w, view, KIND_AUDIT, audit_class_prefix(cls));
	for (size_t i = 0; i < count && (r = store_walk_next(&w)); i++)
		charges[i] = (struct audit_charge){.account = record_account(r),
						   .size = 1,
						   .expired = any_expired &&
							      !audit_period_has(&period, r->o.id)};
	/* A later version may have a larger quota. Its surplus is not deleted all at once. */
	excess = MIN_OF(excess, class_quota(cls) / LIMIT_AUDIT_TRIM_PART + 2 * added);
	audit_shares_trim(charges, count, excess);
	store_walk_kind_after(&w, view, KIND_AUDIT, audit_class_prefix(cls));
	for (size_t i = 0, deleted = 0; i < count && deleted < excess; i++) {
		r = store_walk_next(&w);
		if (!charges[i].dropped)
			continue;
		if (deleted++ >= required && !changes_fit(out))
			break;
		changes_delete(out, &r->o);
	}
}

static bool is_repeated(const struct audit_record *v, size_t at)
{
	for (size_t i = 0; i < at; i++)
		if (v[i].o.id && strcmp(v[i].o.id, v[at].o.id) == 0)
			return true;
	return false;
}

void audit_log_trim(const struct store *view, enum audit_class cls, size_t added, int64_t now_ns,
		    struct changes *out)
{
	size_t most = class_quota(cls) - MIN_OF(added, (size_t)LIMIT_AUDIT_BATCH), count;

	if (added == 0 || store_count(view, KIND_AUDIT) <= most) /* that count needs no search */
		return;
	count = class_count(view, cls);
	if (count > most)
		class_trim(view, cls, count, added, now_ns, out);
}

void audit_log_add(const struct store *view, enum audit_class cls, const struct audit_record *v,
		   size_t n, int64_t now_ns, struct changes *out)
{
	size_t before = out->n;

	for (size_t i = 0; i < n; i++)
		if (audit_id_class(v[i].o.id) == cls && class_wants(view, cls, v[i].o.id, now_ns) &&
		    !is_repeated(v, i))
			changes_create(out, &audit_record_new(&v[i])->o);
	audit_log_trim(view, cls, out->n - before, now_ns, out);
}
