/*
 * Batches of changes to the store.
 *
 * A batch is what a request or a controller step proposes, and what one Raft entry carries. Each
 * change records the object version that it is based on. The store applies a batch atomically or
 * rejects it, with the same result on every manager.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "model/swarm/object.h"

enum change_op {
	CHANGE_CREATE = 1,
	CHANGE_UPDATE = 2,
	CHANGE_DELETE = 3,
};

struct change {
	enum change_op op;
	enum object_kind kind;
	uint64_t expect;       /* required version of the stored object; 0 for a create */
	char *id;              /* the object's; owned for a delete */
	struct object *object; /* the new object (holds a reference); NULL for a delete */
	size_t bytes;          /* estimated encoded size */
};

struct changes {
	struct change *v;
	size_t n;
	size_t cap;
	size_t settled;    /* how many changes are encoded already, and so must not be modified */
	size_t bytes;      /* upper estimate of the encoded size */
	bool one_only;     /* changes_fit() returns false after the first change */
	bool compressible; /* it may be compressed to fit into an entry */
	struct buf scratch;
};

void changes_init(struct changes *c);
void changes_done(struct changes *c);
/* Drops the changes from index `n` on, so that a builder that fails midway can undo its part. */
void changes_truncate(struct changes *c, size_t n);

/*
 * These append one change. They take ownership of `object`, which comes from object_new() or
 * object_clone(). `old` is the object currently in the store. An update sets `updated` to `now_ns`.
 */
void changes_create(struct changes *c, struct object *object);
void changes_update(struct changes *c, const struct object *old, struct object *object,
		    int64_t now_ns);
void changes_delete(struct changes *c, const struct object *old);
/*
 * Returns the index of the latest change to this object, or c->n if there is none. The caller may
 * modify that change. Settled changes belong to earlier builders, so they are not found.
 */
size_t changes_find(const struct changes *c, enum object_kind kind, const char *id);
/* Updates the size estimate after the object of change `i` has been modified. */
void changes_edited(struct changes *c, size_t i);

/* Returns true if more changes fit within LIMIT_BATCH and LIMIT_ENTRY, with a safety margin. */
bool changes_fit(const struct changes *c);
/* Returns true if the batch is too large for one Raft entry. */
bool changes_overflow(const struct changes *c);

/* Encodes the batch. Returns -EMSGSIZE if it exceeds the limit of `ret`. */
int changes_encode(const struct changes *c, struct buf *ret);
/*
 * Appends the changes from index `from` on to `ret`, which is empty or holds an encoded batch, and
 * replaces them with their decoded form. That frees a builder's many small allocations in time for
 * the next one to reuse them. On failure, the caller must truncate `c` and `ret`.
 */
int changes_settle(struct changes *c, size_t from, struct buf *ret, struct err *e);
/* Returns true if an encoded batch changes an object that contains secret data. */
bool changes_hold_secrets(const void *p, size_t n);
/*
 * Decodes a batch into `ret`, which must be empty. If the data is corrupt, returns -EBADMSG and
 * leaves `ret` empty.
 */
int changes_decode(const void *p, size_t n, struct changes *ret, struct err *e);
