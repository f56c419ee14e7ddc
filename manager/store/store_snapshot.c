/*
 * Encoding and decoding store snapshots.
 *
 * A snapshot consists of a header, one record per object with its kind and version, and a trailer
 * with the object count. The Raft wrapper encrypts snapshots, but truncated or malformed ones are
 * rejected here as well.
 */
#include <string.h>

#include "base/mem.h"
#include "manager/store/store_impl.h"
#include "manager/store/tree_prefetch.h"

#define SNAPSHOT_MAGIC "shoalst1"
#define SNAPSHOT_PIECE (64u << 10)
#define SNAPSHOT_LOAD (1u << 20)   /* bytes decoded at once, plus any partial object */
#define SNAPSHOT_OBJECT (8u << 20) /* maximum object size, well above a Raft entry's */
#define SNAPSHOT_END 0             /* marks the trailer, in place of a kind */

struct sink {
	int (*write)(void *arg, const void *p, size_t n);
	void *arg;
	struct buf out;
	struct buf object;
	uint64_t count;
};

static int sink_flush(struct sink *s, size_t threshold)
{
	int rc = 0;

	if (s->out.len > threshold) {
		rc = s->write(s->arg, s->out.p, s->out.len);
		buf_reset(&s->out);
	}
	return rc;
}

static int snapshot_object_write(struct buf *out, struct buf *scratch, const struct object *o)
{
	buf_reset(scratch);
	if (tlv_write(object_table(o->kind), o, scratch) < 0)
		return -EMSGSIZE;
	tlv_varint_write(out, o->kind);
	tlv_varint_write(out, o->version.index);
	tlv_varint_write(out, scratch->len);
	return buf_join(out, scratch);
}

static int object_save(struct sink *s, const struct object *o)
{
	int rc = snapshot_object_write(&s->out, &s->object, o);

	s->count++;
	return rc < 0 ? rc : sink_flush(s, SNAPSHOT_PIECE);
}

int store_pin_encode(const struct store_pin *pin, int (*sink)(void *arg, const void *p, size_t n),
		     void *arg)
{
	struct sink s = {.write = sink,
			 .arg = arg,
			 .out = BUF_SECRET(2 * SNAPSHOT_OBJECT),
			 .object = BUF_INIT(SNAPSHOT_OBJECT)};
	int rc = 0;

	(void)buf_adds(&s.out, SNAPSHOT_MAGIC);
	tlv_varint_write(&s.out, pin->roots.version);
	for (int kind = KIND_NONE + 1; rc == 0 && kind < KIND_LIMIT; kind++) {
		const struct object *o, *next;
		struct store_walk w;

		store_pin_walk(&w, pin, (enum object_kind)kind);
		for (o = store_walk_next(&w); rc == 0 && o; o = next) {
			next = store_walk_next(&w);
			tree_prefetch_object(next);
			rc = object_save(&s, o);
		}
	}
	tlv_varint_write(&s.out, SNAPSHOT_END);
	tlv_varint_write(&s.out, s.count);
	if (rc == 0)
		rc = sink_flush(&s, 0);
	buf_done(&s.out);
	buf_done(&s.object);
	return rc;
}

struct store_save {
	struct store *view;
	uint64_t version;
	struct buf object;
	int kind;
	char *last; /* ID of the last object of this kind that was written */
	uint64_t count;
	bool begun;
};

struct store_save *store_save_new(const struct store *s)
{
	struct store_save *save = xcalloc(1, sizeof *save);

	save->view = store_fork(s);
	save->version = store_version(s); /* the fork's own version is one higher */
	save->object = BUF_SECRET(SNAPSHOT_OBJECT);
	save->kind = KIND_NONE + 1;
	return save;
}

void store_save_free(struct store_save *save)
{
	if (!save)
		return;
	store_free(save->view);
	buf_done(&save->object);
	free(save->last);
	free(save);
}

/* Writes objects of the current kind until the chunk is full. */
static int kind_save(struct store_save *save, struct buf *out)
{
	const struct object *o = NULL;
	struct store_walk w;
	int rc = 0;

	store_walk_kind_after(&w, save->view, (enum object_kind)save->kind,
			      str_or_empty(save->last));
	while (rc == 0 && out->len < SNAPSHOT_PIECE && (o = store_walk_next(&w))) {
		rc = snapshot_object_write(out, &save->object, o);
		str_set(&save->last, o->id);
		save->count++;
	}
	if (rc == 0 && !o) {
		free(TAKE_PTR(save->last));
		save->kind++;
	}
	return rc;
}

int store_save_next(struct store_save *save, struct buf *out)
{
	int rc = 0;

	if (!save->begun) {
		(void)buf_adds(out, SNAPSHOT_MAGIC);
		tlv_varint_write(out, save->version);
		save->begun = true;
	}
	while (rc == 0 && save->kind < KIND_LIMIT && out->len < SNAPSHOT_PIECE)
		rc = kind_save(save, out);
	if (rc < 0 || save->kind < KIND_LIMIT)
		return rc < 0 ? rc : 1;
	tlv_varint_write(out, SNAPSHOT_END);
	tlv_varint_write(out, save->count);
	return buf_status(out);
}

struct store_load {
	struct store_roots roots;
	struct buf rest; /* input that does not form a complete record yet */
	bool begun, ended;
	uint64_t count;
};

struct store_load *store_load_new(void)
{
	struct store_load *l = xcalloc(1, sizeof *l);

	l->rest = BUF_SECRET(2 * SNAPSHOT_OBJECT);
	return l;
}

void store_load_free(struct store_load *l)
{
	if (!l)
		return;
	store_roots_unref(&l->roots);
	buf_done(&l->rest);
	free(l);
}

struct store_roots store_load_take(struct store_load *l)
{
	struct store_roots roots = l->roots;

	l->roots = (struct store_roots){0};
	return roots;
}

static int load_damaged(struct err *e, const char *why)
{
	return err_set(e, -EBADMSG, "the snapshot of the cluster state is corrupt: %s", why);
}

static int load_insert(struct store_load *l, const struct object *o, struct err *e)
{
	size_t names = tree_size(l->roots.names);

	if (!o->id)
		return load_damaged(e, "an object has no ID");
	if (store_find_id(l->roots.kinds[o->kind], o->id))
		return load_damaged(e, "two objects have the same ID");
	store_roots_put(&l->roots, NULL, o);
	l->count++;
	if (object_name(o) && tree_size(l->roots.names) == names)
		return load_damaged(e, "two objects have the same name");
	return 0;
}

static int object_load(struct store_load *l, uint64_t kind, uint64_t version, const uint8_t *p,
		       size_t n, struct err *e)
{
	struct object *o;
	int rc;

	if (kind >= KIND_LIMIT)
		return load_damaged(e, "invalid object kind");
	rc = object_decode((enum object_kind)kind, p, n, &o, e);
	if (rc < 0)
		return rc;
	o->version.index = version;
	rc = load_insert(l, o, e);
	object_unref(o);
	return rc;
}

/* Decodes one record from [*p, end). Returns 0, 1 if it is incomplete, or -EBADMSG. */
static int record_load(struct store_load *l, const uint8_t **p, const uint8_t *end, struct err *e)
{
	const uint8_t *at = *p;
	uint64_t kind, version, n;
	bool more = end - at < 32; /* a varint this close to the end may just be incomplete */

	if (tlv_varint_read(&at, end, &kind) < 0 || tlv_varint_read(&at, end, &version) < 0)
		return more ? 1 : load_damaged(e, "a number is too long");
	if (kind == SNAPSHOT_END) {
		if (version != l->count)
			return load_damaged(e, "objects are missing");
		l->ended = true;
		*p = at;
		return 0;
	}
	if (tlv_varint_read(&at, end, &n) < 0)
		return more ? 1 : load_damaged(e, "a number is too long");
	if (n > SNAPSHOT_OBJECT)
		return load_damaged(e, "an object is too large");
	if (n > (uint64_t)(end - at))
		return 1;
	*p = at + n;
	return object_load(l, kind, version, at, (size_t)n, e);
}

static int head_load(struct store_load *l, const uint8_t **p, const uint8_t *end, struct err *e)
{
	size_t magic = strlen(SNAPSHOT_MAGIC);
	const uint8_t *at = *p + magic;

	if ((size_t)(end - *p) < magic)
		return 1;
	if (memcmp(*p, SNAPSHOT_MAGIC, magic) != 0)
		return err_set(e, -EBADMSG,
			       "the snapshot of the cluster state has a format that this version "
			       "does not support");
	if (tlv_varint_read(&at, end, &l->roots.version) < 0)
		return (size_t)(end - *p) < magic + 10 ? 1
						       : load_damaged(e, "a number is too long");
	l->begun = true;
	*p = at;
	return 0;
}

static int piece_load(struct store_load *l, const void *bytes, size_t n, struct err *e)
{
	const uint8_t *p, *end;
	int rc = 0;

	if (buf_add(&l->rest, bytes, n) < 0)
		return load_damaged(e, "an object is too large");
	p = (const uint8_t *)l->rest.p;
	end = p + l->rest.len;
	while (rc == 0 && p < end) {
		if (l->ended)
			return load_damaged(e, "unexpected data after its end");
		rc = l->begun ? record_load(l, &p, end, e) : head_load(l, &p, end, e);
	}
	buf_shift(&l->rest, (size_t)(p - (const uint8_t *)l->rest.p));
	return rc < 0 ? rc : 0;
}

int store_load_feed(struct store_load *l, const void *bytes, size_t n, struct err *e)
{
	const uint8_t *p = bytes;
	int rc = 0;

	while (rc == 0 && n > 0) {
		size_t piece = MIN_OF(n, (size_t)SNAPSHOT_LOAD);

		rc = piece_load(l, p, piece, e);
		p += piece;
		n -= piece;
	}
	return rc;
}

int store_load_finish(struct store_load *l, struct err *e)
{
	return l->ended ? 0 : load_damaged(e, "it is truncated");
}
