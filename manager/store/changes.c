/*
 * Building, encoding and decoding batches of changes.
 *
 * The encoding starts with a format byte. Each change follows as three varints (operation, kind,
 * expected version), the length-prefixed ID and, except for a delete, the length-prefixed object.
 *
 * A batch for a whole stack repeats each spec several times. If it would not fit into an entry, it
 * is compressed: another format byte, a varint with the size of the encoding above, and an LZ4
 * block.
 */
#include "manager/store/changes.h"

#include <assert.h>
#include <lz4.h>
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/stack.h"
#include "base/mem.h"
#include "base/table/table_secret.h"

#define CHANGES_FORMAT 1
#define CHANGES_FORMAT_LZ4 2
/* The size of the next change is unknown, so a step stops this many bytes short of the limit. */
#define CHANGES_RESERVE (256u << 10)
#define OBJECT_BYTES_USUAL 1000 /* most encoded objects are smaller */

void changes_init(struct changes *c)
{
	*c = (struct changes){.scratch = BUF_INIT(LIMIT_ENTRY)};
}

void changes_truncate(struct changes *c, size_t n)
{
	while (c->n > n) {
		struct change *last = &c->v[--c->n];

		c->bytes -= last->bytes;
		if (!last->object)
			free(last->id);
		object_unref(last->object);
	}
	c->settled = MIN_OF(c->settled, n);
}

void changes_done(struct changes *c)
{
	changes_truncate(c, 0);
	free(c->v);
	buf_done(&c->scratch);
	changes_init(c);
}

/* Appends a change that takes ownership of the object or, for a delete, of the ID. */
static void change_add(struct changes *c, struct change change)
{
	if (c->n == c->cap) {
		c->cap = MAX_OF(c->cap * 2, (size_t)16);
		c->v = xreallocarray(c->v, c->cap, sizeof *c->v);
	}
	if (change.object) {
		change.kind = change.object->kind;
		change.id = change.object->id;
	}
	assert(change.id);
	c->bytes += change.bytes;
	c->v[c->n++] = change;
}

static int change_encode(const struct change *change, struct buf *scratch, struct buf *ret)
{
	size_t id_len = strlen(change->id);

	tlv_varint_write(ret, change->op);
	tlv_varint_write(ret, change->kind);
	tlv_varint_write(ret, change->expect);
	tlv_varint_write(ret, id_len);
	(void)buf_add(ret, change->id, id_len);
	if (!change->object)
		return buf_status(ret);
	buf_reset(scratch);
	if (tlv_write(object_table(change->kind), change->object, scratch) < 0)
		return -EMSGSIZE;
	tlv_varint_write(ret, scratch->len);
	return buf_join(ret, scratch);
}

static void change_measure(struct changes *c, struct change *change)
{
	buf_reset(&c->scratch);
	if (change->object)
		(void)tlv_write(object_table(change->kind), change->object, &c->scratch);
	change->bytes = c->scratch.failed ? LIMIT_ENTRY : c->scratch.len + strlen(change->id) + 24;
	c->bytes += change->bytes;
}

/*
 * Returns the size estimate, which tells a step when to stop. Most builders never ask for it, so
 * changes are measured only now. Those that have not been are the last ones, and have 0 bytes.
 */
static size_t changes_bytes(const struct changes *batch)
{
	struct changes *c = (struct changes *)(uintptr_t)batch; /* its contents stay the same */

	for (size_t i = c->n; i > 0 && !c->v[i - 1].bytes; i--)
		change_measure(c, &c->v[i - 1]);
	return c->bytes;
}

void changes_create(struct changes *c, struct object *object)
{
	change_add(c, (struct change){.op = CHANGE_CREATE, .object = object});
}

void changes_update(struct changes *c, const struct object *old, struct object *object,
		    int64_t now_ns)
{
	struct change change = {
		.op = CHANGE_UPDATE, .expect = old->version.index, .object = object};

	assert(old->kind == object->kind && strcmp(old->id, object->id) == 0);
	object->updated = now_ns;
	change_add(c, change);
}

void changes_delete(struct changes *c, const struct object *old)
{
	struct change change = {.op = CHANGE_DELETE,
				.kind = old->kind,
				.expect = old->version.index,
				.id = xstrdup(old->id)};

	change_add(c, change);
}

size_t changes_find(const struct changes *c, enum object_kind kind, const char *id)
{
	for (size_t i = c->n; i-- > c->settled;)
		if (c->v[i].kind == kind && strcmp(c->v[i].id, id) == 0)
			return i;
	return c->n;
}

void changes_edited(struct changes *c, size_t i)
{
	if (!c->v[i].bytes)
		return;
	c->bytes -= c->v[i].bytes;
	change_measure(c, &c->v[i]);
}

bool changes_fit(const struct changes *c)
{
	if (c->one_only)
		return c->n == 0;
	return c->n < LIMIT_BATCH && changes_bytes(c) + CHANGES_RESERVE < LIMIT_ENTRY;
}

bool changes_overflow(const struct changes *c)
{
	return c->n > LIMIT_BATCH || changes_bytes(c) >= LIMIT_ENTRY;
}

static int changes_encode_plain(const struct changes *c, size_t from, struct buf *ret)
{
	auto_buf scratch = BUF_INIT(LIMIT_ENTRY);

	(void)buf_reserve(&scratch, OBJECT_BYTES_USUAL);
	if (ret->len == 0)
		(void)buf_addc(ret, CHANGES_FORMAT);
	for (size_t i = from; i < c->n; i++)
		if (change_encode(&c->v[i], &scratch, ret) < 0)
			return -EMSGSIZE;
	return buf_status(ret);
}

static int changes_compress(const struct changes *c, struct buf *ret)
{
	auto_buf plain = BUF_SECRET(LIMIT_STACK_CHANGES);
	auto_buf block = BUF_SECRET(LIMIT_ENTRY);

	if (changes_encode_plain(c, 0, &plain) < 0 || buf_reserve(&block, LIMIT_ENTRY) < 0)
		return -EMSGSIZE;
	block.len = (size_t)LZ4_compress_default(plain.p, block.p, (int)plain.len, LIMIT_ENTRY);
	if (!block.len) {
		block.len = LIMIT_ENTRY; /* all of it must be wiped */
		return -EMSGSIZE;
	}
	buf_reset(ret);
	(void)buf_addc(ret, CHANGES_FORMAT_LZ4);
	tlv_varint_write(ret, plain.len);
	return buf_join(ret, &block);
}

static int changes_encode_from(const struct changes *c, size_t from, struct buf *ret)
{
	int rc = changes_encode_plain(c, from, ret);

	return rc < 0 && c->compressible && from == 0 ? changes_compress(c, ret) : rc;
}

int changes_encode(const struct changes *c, struct buf *ret)
{
	return changes_encode_from(c, 0, ret);
}

static int changes_bytes_read(const uint8_t **p, const uint8_t *end, const uint8_t **ret,
			      size_t *ret_n)
{
	uint64_t n;

	if (tlv_varint_read(p, end, &n) < 0 || n > (uint64_t)(end - *p))
		return -EBADMSG;
	*ret = *p;
	*ret_n = (size_t)n;
	*p += n;
	return 0;
}

/* Decodes the object of a change for `id`, which is not NUL-terminated. */
static int change_object_decode(const uint8_t **p, const uint8_t *end, const char *id,
				size_t id_len, struct change *change, struct err *e)
{
	struct object *o;
	const uint8_t *at;
	size_t n;
	int rc;

	if (changes_bytes_read(p, end, &at, &n) < 0)
		return err_set(e, -EBADMSG, "batch of changes is truncated");
	rc = object_decode(change->kind, at, n, &o, e);
	if (rc < 0)
		return rc;
	if (!o->id || strlen(o->id) != id_len || memcmp(o->id, id, id_len) != 0) {
		object_free(o);
		return err_set(e, -EBADMSG,
			       "batch of changes is corrupt: the change for %.*s contains a "
			       "different object",
			       (int)id_len, id);
	}
	change->object = o;
	return 0;
}

static int change_decode(const uint8_t **p, const uint8_t *end, struct changes *ret, struct err *e)
{
	uint64_t op, kind, expect;
	struct change change;
	const uint8_t *begin = *p, *at;
	size_t n;
	int rc = 0;

	if (tlv_varint_read(p, end, &op) < 0 || tlv_varint_read(p, end, &kind) < 0 ||
	    tlv_varint_read(p, end, &expect) < 0 || changes_bytes_read(p, end, &at, &n) < 0)
		return err_set(e, -EBADMSG, "batch of changes is truncated");
	if (op < CHANGE_CREATE || op > CHANGE_DELETE || kind == KIND_NONE || kind >= KIND_LIMIT ||
	    n == 0 || memchr(at, '\0', n))
		return err_set(e, -EBADMSG,
			       "batch of changes has an invalid operation, kind or ID");
	change = (struct change){
		.op = (enum change_op)op, .kind = (enum object_kind)kind, .expect = expect};
	if (op == CHANGE_DELETE)
		change.id = xstrndup((const char *)at, n);
	else
		rc = change_object_decode(p, end, (const char *)at, n, &change, e);
	change.bytes = (size_t)(*p - begin);
	if (rc == 0)
		change_add(ret, change);
	return rc;
}

/* Appends the changes in `bytes`, which lack the format. On failure, it appends none. */
static int changes_read(const void *bytes, size_t n, struct changes *ret, struct err *e)
{
	const uint8_t *p = bytes, *end = p + n;
	size_t before = ret->n;
	int rc = 0;

	while (rc == 0 && p < end)
		rc = change_decode(&p, end, ret, e);
	if (rc < 0)
		changes_truncate(ret, before);
	return rc;
}

static int changes_decode_plain(const char *bytes, size_t n, struct changes *ret, struct err *e)
{
	if (n == 0 || *bytes != CHANGES_FORMAT)
		return err_set(e, -EBADMSG,
			       "batch of changes has a format that this version does not support");
	return changes_read(bytes + 1, n - 1, ret, e);
}

int changes_decode(const void *bytes, size_t n, struct changes *ret, struct err *e)
{
	auto_buf plain = BUF_SECRET(LIMIT_STACK_CHANGES);
	const uint8_t *p = bytes, *end = p + n;
	uint64_t size;

	if (n == 0 || *p++ != CHANGES_FORMAT_LZ4)
		return changes_decode_plain(bytes, n, ret, e);
	if (n > LIMIT_ENTRY || tlv_varint_read(&p, end, &size) < 0 || size == 0 ||
	    size > LIMIT_STACK_CHANGES || buf_reserve(&plain, (size_t)size) < 0)
		return err_set(e, -EBADMSG, "compressed batch of changes has an invalid size");
	plain.len = (size_t)size;
	if (LZ4_decompress_safe((const char *)p, plain.p, (int)(end - p), (int)size) != (int)size)
		return err_set(e, -EBADMSG, "compressed batch of changes is corrupt");
	return changes_decode_plain(plain.p, plain.len, ret, e);
}

int changes_settle(struct changes *c, size_t from, struct buf *ret, struct err *e)
{
	size_t offset = ret->len;
	int rc = changes_encode_from(c, from, ret);

	if (rc < 0)
		return err_set(e, rc,
			       "the change exceeds the limit of %u KiB for one write to the swarm",
			       LIMIT_ENTRY >> 10);
	changes_truncate(c, from);
	if (from == 0) /* these bytes begin with the format, and may be compressed */
		rc = changes_decode(ret->p, ret->len, c, e);
	else
		rc = changes_read(ret->p + offset, ret->len - offset, c, e);
	c->settled = c->n;
	return rc;
}

/*
 * The cluster object and the API's CA count because they hold private keys. Other objects count if
 * they have a secret field, such as a service's registry login. A batch that cannot be parsed is
 * never applied, so it does not count.
 */
bool changes_hold_secrets(const void *bytes, size_t n)
{
	const uint8_t *p = bytes, *end = p + n, *at;
	uint64_t op, kind, expect;
	size_t len;

	if (n && *p == CHANGES_FORMAT_LZ4)
		return true; /* it may, and such batches are rare */
	if (n == 0 || *p++ != CHANGES_FORMAT)
		return false;
	while (p < end) {
		if (tlv_varint_read(&p, end, &op) < 0 || tlv_varint_read(&p, end, &kind) < 0 ||
		    tlv_varint_read(&p, end, &expect) < 0 ||
		    changes_bytes_read(&p, end, &at, &len) < 0)
			return false;
		if (kind == KIND_SECRET || kind == KIND_CLUSTER || kind == KIND_API_CA ||
		    kind == KIND_WEBHOOK || kind == KIND_PROXY || kind == KIND_CERTIFICATE ||
		    kind == KIND_ACME || kind == KIND_REPOSITORY)
			return true;
		if (op == CHANGE_DELETE)
			continue;
		if (kind == KIND_NONE || kind >= KIND_LIMIT ||
		    changes_bytes_read(&p, end, &at, &len) < 0)
			return false;
		/* Tasks and audit records have no such field. Configs share the secrets' table. */
		if (kind != KIND_TASK && kind != KIND_AUDIT && kind != KIND_CONFIG &&
		    tlv_holds_secret(object_table((enum object_kind)kind), at, len))
			return true;
	}
	return false;
}
