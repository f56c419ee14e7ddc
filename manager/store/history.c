/*
 * The ring of recent store changes.
 *
 * Templates are recorded too, although watchers never see them, so that the memory which task
 * entries keep alive through their templates counts towards the limit.
 *
 * Most services and networks are superseded right after their creation, when the allocator updates
 * them. An object that only the ring still holds is therefore replaced by its encoding, which is
 * several times smaller, and is decoded again if a client reads that far back.
 */
#include "manager/store/history.h"

#include <inttypes.h>
#include <string.h>
#include <utlist.h>

#include "base/limits/daemon.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "base/time/retention.h"
#include "model/swarm/secret.h"
#include "model/swarm/service.h"

#define SMALL_BYTES 1024 /* approximate size of a task or another packed object */
#define OBJECT_BYTES 512
#define ENCODE_AFTER 128 /* later changes after which an entry's object may be encoded */

/* An encoded object. It is one allocation of KIND_NONE, and `o` has the object's version. */
struct encoded {
	struct object o;
	enum object_kind kind;
	uint32_t n;
	char bytes[];
};

struct history {
	struct store *store;
	struct store_watch watch;
	struct history_entry *ring; /* LIMIT_WATCH_CHANGES entries, indexed by position */
	uint64_t first, end;        /* positions */
	uint64_t fresh;             /* position of the first change of the batch being recorded */
	uint64_t oldest, version;
	size_t bytes;
	bool full; /* an entry has been evicted since the start or the last swap */
	struct buf scratch;
	struct history_follower *followers;
	struct history_follower *next; /* cursor while notifying followers */
};

bool object_is_going(const struct object *o)
{
	return (o->kind == KIND_NETWORK && ((const struct network *)o)->pending_delete) ||
	       (o->kind == KIND_SERVICE && ((const struct service *)o)->pending_delete);
}

/* ---- Ring buffer ---- */

static struct history_entry *entry_at(const struct history *h, uint64_t place)
{
	return &h->ring[place % LIMIT_WATCH_CHANGES];
}

static void forget_first(struct history *h)
{
	struct history_entry *e = entry_at(h, h->first);

	if (h->first++ < h->fresh) /* the batch being recorded has no version yet */
		h->oldest = e->version;
	h->bytes -= e->bytes;
	object_unref(e->o);
	if (e->template)
		object_unref(&e->template->o);
	if (e->service)
		object_unref(&e->service->o);
	if (e->before)
		object_unref(e->before);
}

static size_t history_size_of(struct history *h, const struct object *o)
{
	if (o->kind == KIND_TASK || o->packed)
		return SMALL_BYTES;
	buf_reset(&h->scratch);
	(void)tlv_write(object_table(o->kind), o, &h->scratch);
	return OBJECT_BYTES + h->scratch.len;
}

/* Only packed objects qualify, as they hold no secrets. Tasks are too small to be worth it. */
static void entry_encode(struct history *h, struct history_entry *e)
{
	const struct object *o = e->o;
	struct encoded *encoded;

	if (o->refs > 1 || !o->packed || o->kind == KIND_TASK)
		return;
	buf_reset(&h->scratch);
	if (tlv_write(object_table(o->kind), o, &h->scratch) < 0)
		return;
	encoded = xmalloc(sizeof *encoded + h->scratch.len);
	*encoded = (struct encoded){.o = {.refs = 1, .version = o->version},
				    .kind = o->kind,
				    .n = (uint32_t)h->scratch.len};
	memcpy(encoded->bytes, h->scratch.p, encoded->n);
	e->o = &encoded->o;
	object_unref(o);
}

static void entry_decode(struct history_entry *e)
{
	const struct encoded *encoded = (const struct encoded *)e->o;
	struct object *o;

	if (object_decode(encoded->kind, encoded->bytes, encoded->n, &o, NULL) < 0)
		abort(); /* entry_encode() wrote these bytes */
	o->version = encoded->o.version;
	e->o = o;
	object_unref(&encoded->o);
}

/* Returns a copy of a secret or config without its payload. */
static const struct object *without_bytes(const struct object *o)
{
	struct secret_spec spec = ((const struct secret *)o)->spec;
	struct secret *copy = object_new(o->kind, o->id, o->created);

	copy->o.version = o->version;
	copy->o.updated = o->updated;
	spec.data = (struct bytes){0};
	table_copy(&secret_spec_table, &copy->spec, &spec);
	return &copy->o;
}

static const struct object *kept(const struct object *o)
{
	return o->kind == KIND_SECRET || o->kind == KIND_CONFIG ? without_bytes(o) : object_ref(o);
}

static const struct template *template_of(const struct history *h, const struct task *t)
{
	const struct template *tpl = store_template(h->store, t->service, t->template_version);

	if (tpl)
		(void)object_ref(&tpl->o);
	return tpl;
}

static const struct service *service_of(const struct history *h, const struct task *t)
{
	const struct service *s = store_service(h->store, t->service);

	if (s)
		(void)object_ref(&s->o);
	return s;
}

static const struct strmap *labels_of(const struct object *o)
{
	return o->kind == KIND_SERVICE ? &((const struct service *)o)->spec.labels
				       : &((const struct secret *)o)->spec.labels;
}

static bool labels_equal(const struct strmap *a, const struct strmap *b)
{
	if (a->n != b->n)
		return false;
	for (size_t i = 0; i < a->n; i++)
		if (strcmp(a->v[i].key, b->v[i].key) != 0 ||
		    strcmp(a->v[i].value, b->v[i].value) != 0)
			return false;
	return true;
}

static bool is_relabelled(const struct object *old, const struct object *cur)
{
	return (cur->kind == KIND_SERVICE || cur->kind == KIND_SECRET ||
		cur->kind == KIND_CONFIG) &&
	       (strcmp(str_or_empty(object_name(old)), str_or_empty(object_name(cur))) != 0 ||
		!labels_equal(labels_of(old), labels_of(cur)));
}

/* `old` is the object before an update, and otherwise NULL. */
static void history_add(struct history *h, enum history_action action, const struct object *o,
			const struct object *old)
{
	struct history_entry *e;

	while (h->first < h->end && (h->end - h->first >= retention_records(LIMIT_WATCH_CHANGES) ||
				     h->bytes >= LIMIT_WATCH_BYTES)) {
		h->full = true;
		forget_first(h);
	}
	e = entry_at(h, h->end++);
	*e = (struct history_entry){.action = action, .o = kept(o)};
	e->bytes = history_size_of(h, e->o);
	if (o->kind == KIND_TASK) {
		e->template = template_of(h, (const struct task *)o);
		e->service = service_of(h, (const struct task *)o);
	}
	if (old && is_relabelled(old, o)) {
		e->before = kept(old);
		e->bytes += history_size_of(h, e->before);
	}
	h->bytes += e->bytes;
	if (h->end - h->first > ENCODE_AFTER)
		entry_encode(h, entry_at(h, h->end - 1 - ENCODE_AFTER));
}

/* ---- Store callbacks ---- */

static bool is_recorded(const struct object *o)
{
	return o->kind >= KIND_NODE && o->kind <= KIND_CONFIG;
}

static void history_on_changed(void *arg, const struct object *old, const struct object *cur)
{
	struct history *h = arg;

	if (!is_recorded(cur ? cur : old))
		return;
	if (old && object_is_going(old))
		old = NULL;
	if (cur && object_is_going(cur))
		cur = NULL;
	if (cur)
		history_add(h, old ? HISTORY_UPDATE : HISTORY_CREATE, cur, old);
	else if (old)
		history_add(h, HISTORY_REMOVE, old, NULL);
}

static void history_notify_lost(struct history *h, const char *why)
{
	for (struct history_follower *f = h->followers; f; f = h->next) {
		h->next = f->next;
		f->lost(f->arg, why);
	}
}

static void history_on_applied(void *arg, uint64_t version, bool swapped)
{
	struct history *h = arg;

	h->version = version;
	if (swapped) {
		while (h->first < h->end)
			forget_first(h);
		h->oldest = version;
		h->fresh = h->end;
		h->full = false;
		history_notify_lost(h, "the manager's state was replaced by a snapshot");
		return;
	}
	/* The batch's version is only known now. */
	for (uint64_t at = MAX_OF(h->fresh, h->first); at < h->end; at++)
		entry_at(h, at)->version = version;
	if (h->first > h->fresh)
		h->oldest = version; /* part of this batch has already been evicted */
	h->fresh = h->end;
	for (struct history_follower *f = h->followers; f; f = h->next) {
		h->next = f->next;
		if (f->news)
			f->news(f->arg);
	}
}

struct history *history_new(struct store *s)
{
	struct history *h = xcalloc(1, sizeof *h);

	h->store = s;
	h->ring = xmalloc_sparse(LIMIT_WATCH_CHANGES * sizeof *h->ring);
	h->oldest = h->version = store_version(s);
	h->scratch = BUF_INIT(LIMIT_JSON_BODY);
	h->watch = (struct store_watch){
		.changed = history_on_changed, .applied = history_on_applied, .arg = h};
	store_watch_add(s, &h->watch);
	return h;
}

void history_free(struct history *h)
{
	store_watch_remove(h->store, &h->watch);
	history_notify_lost(h, "the manager is stopping");
	while (h->first < h->end)
		forget_first(h);
	buf_done(&h->scratch);
	free(h->ring);
	free(h);
}

/* ---- Followers ---- */

void history_follow(struct history *h, struct history_follower *f)
{
	DL_PREPEND(h->followers, f);
}

void history_unfollow(struct history *h, struct history_follower *f)
{
	if (h->next == f)
		h->next = f->next;
	DL_DELETE(h->followers, f);
}

uint64_t history_version(const struct history *h)
{
	return h->version;
}

uint64_t history_oldest(const struct history *h)
{
	return h->oldest;
}

int history_find(const struct history *h, uint64_t version, uint64_t *ret_place, struct err *e)
{
	uint64_t low = h->first, high = h->end;

	if (version < h->oldest)
		return err_set(e, -EOVERFLOW,
			       "the changes after version %" PRIu64
			       " are no longer available (the history starts after version %" PRIu64
			       "): list again, and watch from the version that the list returns",
			       version, h->oldest);
	while (low < high) {
		uint64_t middle = low + (high - low) / 2;

		if (entry_at(h, middle)->version > version)
			high = middle;
		else
			low = middle + 1;
	}
	*ret_place = low;
	return 0;
}

const struct history_entry *history_at(const struct history *h, uint64_t place)
{
	struct history_entry *e = place >= h->first && place < h->end ? entry_at(h, place) : NULL;

	if (e && e->o->kind == KIND_NONE)
		entry_decode(e);
	return e;
}

uint64_t history_end(const struct history *h)
{
	return h->end;
}

bool history_is_behind(const struct history *h, uint64_t place)
{
	uint64_t n = h->end - h->first;

	return place < h->first || (h->full && h->end - place > n - n / 4);
}
