/*
 * Counting repeated audit records. See coalesce.h.
 */
#include "api/audit/coalesce.h"

#include <string.h>

#include "base/limits/swarm/audit.h"
#include "base/mem.h"
#include "model/audit/shares.h"

#define OTHER_REQUESTS "other requests of this caller"
#define OTHER_CALLERS "requests of other callers"

/* One caller's requests with one result. Each record's `count` has the unrecorded requests. */
struct tally {
	struct audit_record rest; /* stands for the requests beyond the budget */
	LIST_OF(struct audit_record) seen;
};

static bool text_equal(const char *a, const char *b)
{
	return strcmp(str_or_empty(a), str_or_empty(b)) == 0;
}

/* Returns the length of an address without its port. A process ID counts as a port. */
static size_t host_length(const char *address)
{
	const char *colon = address ? strrchr(address, ':') : NULL;

	return colon ? (size_t)(colon - address) : 0;
}

static bool host_equal(const char *a, const char *b)
{
	size_t n = host_length(a);

	return n == host_length(b) && (n == 0 || memcmp(a, b, n) == 0);
}

/* A caller with credentials has one budget, however many addresses or exchanged tokens it uses. */
static bool tally_matches(const struct tally *t, const struct audit_record *r)
{
	return audit_caller_key(&t->rest.caller) == audit_caller_key(&r->caller) &&
	       text_equal(audit_result(t->rest.status), audit_result(r->status));
}

static bool request_equal(const struct audit_record *a, const struct audit_record *b)
{
	return a->status == b->status && text_equal(a->object, b->object) &&
	       text_equal(a->object_id, b->object_id) &&
	       text_equal(a->caller.operation, b->caller.operation) &&
	       text_equal(a->message, b->message) && text_equal(a->caller.token, b->caller.token) &&
	       host_equal(a->caller.address, b->caller.address);
}

static void count_up(struct audit_record *r)
{
	r->count += r->count < UINT32_MAX;
}

static bool tally_admit(struct tally *t, size_t budget, const struct audit_record *r)
{
	LIST_EACH (seen, &t->seen) {
		if (request_equal(seen, r)) {
			count_up(seen);
			return false;
		}
	}
	if (t->seen.n >= budget) {
		count_up(&t->rest);
		return false;
	}
	table_copy(&audit_record_table, LIST_ADD(&t->seen), r);
	return true;
}

/* Returns the caller's tally. Beyond the limit, that is a shared one with no budget. */
static struct tally *tally_get(struct coalescer *c, enum audit_class cls,
			       const struct audit_record *r)
{
	struct audit_record rest = {.caller = r->caller, .status = r->status};
	size_t named = MIN_OF(c->callers[cls].n, (size_t)LIMIT_AUDIT_CALLERS);
	struct tally *t;

	for (size_t i = 0; i < named; i++)
		if (tally_matches(&c->callers[cls].v[i], r))
			return &c->callers[cls].v[i];
	rest.caller.operation = NULL;
	if (named == LIMIT_AUDIT_CALLERS) {
		rest.caller = (struct caller){.kind = r->caller.kind, .node = r->caller.node};
		for (size_t i = named; i < c->callers[cls].n; i++)
			if (tally_matches(&c->callers[cls].v[i], &rest))
				return &c->callers[cls].v[i];
	}
	t = LIST_ADD(&c->callers[cls]);
	table_copy(&audit_record_table, &t->rest, &rest);
	if (t->rest.caller.identity && t->rest.caller.name) { /* it counts all jobs of the rule */
		t->rest.caller.kind = CALLER_OIDC;
		*strchrnul(t->rest.caller.name, ':') = '\0';
		free(TAKE_PTR(t->rest.caller.token));
		free(TAKE_PTR(t->rest.caller.identity));
	}
	t->rest.detail = xstrdup(named < LIMIT_AUDIT_CALLERS ? OTHER_REQUESTS : OTHER_CALLERS);
	return t;
}

bool coalescer_admit(struct coalescer *c, enum audit_class cls, const struct audit_record *r)
{
	struct tally *t = tally_get(c, cls, r);

	if (t - c->callers[cls].v >= LIMIT_AUDIT_CALLERS)
		return tally_admit(t, 0, r);
	return tally_admit(
		t, cls == AUDIT_ANONYMOUS ? LIMIT_AUDIT_DISTINCT_ANONYMOUS : LIMIT_AUDIT_DISTINCT,
		r);
}

void coalescer_flush(struct coalescer *c,
		     void (*emit)(void *arg, enum audit_class cls, const struct audit_record *r),
		     void *arg)
{
	for (enum audit_class cls = 0; cls < AUDIT_LOCAL_CLASSES; cls++) {
		LIST_EACH (t, &c->callers[cls]) {
			for (size_t i = 0; i <= t->seen.n; i++) {
				struct audit_record *r = i < t->seen.n ? &t->seen.v[i] : &t->rest;

				if (r->count)
					emit(arg, cls, r);
				r->count = 0;
			}
		}
	}
}

void coalescer_reset(struct coalescer *c)
{
	for (enum audit_class cls = 0; cls < AUDIT_LOCAL_CLASSES; cls++) {
		LIST_EACH (t, &c->callers[cls]) {
			LIST_EACH (seen, &t->seen)
				table_done(&audit_record_table, seen);
			free(t->seen.v);
			table_done(&audit_record_table, &t->rest);
		}
		free(c->callers[cls].v);
	}
	*c = (struct coalescer){0};
}
