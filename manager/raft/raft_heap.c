/*
 * The allocator for libraft; see raft_heap.h.
 */
#include "manager/raft/raft_heap.h"

#include <malloc.h>
#include <raft.h>
#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/frame.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/raft/raft_impl.h"
#include "manager/store/changes.h"

#define FREED_AT_ONCE (1u << 20) /* bytes; zeroing more would stall the event loop */

/* Memory whose freeing is deferred. Each block starts with a pointer to the next. */
struct garbage {
	void *blocks;
	size_t bytes;
	unsigned depth; /* of calls to raft_heap_defer_begin() */
	struct world_work work;
};

/* These are per thread, because raft_uv also allocates on the thread pool. */
static _Thread_local bool copying_secrets;
static _Thread_local struct garbage *collecting;
static _Thread_local const char *load_errmsg;

static void *heap_malloc(void *data, size_t size)
{
	(void)data;
	return copying_secrets ? secret_new(size) : xmalloc(size);
}

static void heap_free(void *data, void *p)
{
	(void)data;
	if (load_errmsg && str_has_prefix(load_errmsg, "scan data directory"))
		return;
	if (secret_owns(p)) {
		secret_free(p, 0);
		return;
	}
	if (!p)
		return;
	if (collecting && malloc_usable_size(p) >= sizeof(void *)) {
		*(void **)p = collecting->blocks;
		collecting->blocks = p;
		collecting->bytes += malloc_usable_size(p);
		return;
	}
	explicit_bzero(p, malloc_usable_size(p)); /* it may be a snapshot with secrets */
	free(p);
}

static void *heap_calloc(void *data, size_t count, size_t size)
{
	(void)data;
	return xcalloc(count, size);
}

/* libraft reallocates only its own arrays, but those may have been allocated in locked memory. */
static void *heap_realloc(void *data, void *p, size_t size)
{
	void *ret;

	if (!secret_owns(p))
		return xrealloc(p, size);
	ret = heap_malloc(data, size);
	memcpy(ret, p, MIN_OF(size, secret_size(p)));
	heap_free(data, p);
	return ret;
}

static void *heap_aligned_alloc(void *data, size_t alignment, size_t size)
{
	void *p = aligned_alloc(alignment, (size + alignment - 1) / alignment * alignment);

	(void)data;
	if (!p)
		abort();
	return p;
}

static void heap_aligned_free(void *data, size_t alignment, void *p)
{
	(void)data;
	(void)alignment;
	free(p);
}

/* These functions abort when out of memory, because libraft mishandles some failed allocations. */
void raft_heap_use(void)
{
	static struct raft_heap heap = {
		.malloc = heap_malloc,
		.free = heap_free,
		.calloc = heap_calloc,
		.realloc = heap_realloc,
		.aligned_alloc = heap_aligned_alloc,
		.aligned_free = heap_aligned_free,
	};

	raft_heap_set(&heap);
}

void *raft_heap_new(size_t n, bool secret)
{
	raft_heap_use(); /* raft_free() must use this allocator */
	return secret ? secret_new(n) : xcalloc(1, n);
}

void raft_heap_secret(bool secret)
{
	copying_secrets = secret;
}

void raft_heap_loading(const char *errmsg)
{
	load_errmsg = errmsg;
}

static void garbage_run(struct world_work *work)
{
	struct garbage *g = container_of(work, struct garbage, work);

	while (g->blocks) {
		void *p = g->blocks;

		g->blocks = *(void **)p;
		heap_free(NULL, p);
	}
}

static void garbage_done(struct world_work *work)
{
	free(container_of(work, struct garbage, work));
}

void raft_heap_defer_begin(void)
{
	if (!collecting)
		collecting = xcalloc(1, sizeof(*collecting));
	collecting->depth++;
}

void raft_heap_defer_end(const struct world *world)
{
	struct garbage *g = collecting;

	if (--g->depth > 0)
		return;
	collecting = NULL;
	g->work = (struct world_work){.run = garbage_run, .done = garbage_done};
	if (g->bytes > FREED_AT_ONCE) {
		world_work(world, &g->work);
		return;
	}
	garbage_run(&g->work);
	garbage_done(&g->work);
}

void raft_heap_free_later(const struct world *world, void *p)
{
	raft_heap_defer_begin();
	heap_free(NULL, p);
	raft_heap_defer_end(world);
}

bool raft_entry_is_secret(const void *p, size_t n)
{
	const uint8_t *head = p;

	if (n < ENVELOPE_LEN || head[0] != ENVELOPE_VERSION || head[1] != ENVELOPE_BATCH ||
	    le32_get(head + 4) > n - ENVELOPE_LEN)
		return false;
	return changes_hold_secrets(head + ENVELOPE_LEN, le32_get(head + 4));
}

static bool heap_any_is_secret(const struct raft_entry *entries, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const struct raft_buffer *b = &entries[i].buf;

		if (entries[i].type == RAFT_COMMAND && raft_entry_is_secret(b->base, b->len))
			return true;
	}
	return false;
}

/* libraft frees an entry's buffer individually if its `batch` is NULL. */
static void segment_split(struct raft_entry *entries, size_t n)
{
	void *segment = entries[0].batch;

	for (size_t i = 0; i < n; i++) {
		struct raft_buffer *b = &entries[i].buf;
		void *own = raft_heap_new(b->len, heap_any_is_secret(&entries[i], 1));

		memcpy(own, b->base, b->len);
		explicit_bzero(b->base, b->len);
		b->base = own;
		entries[i].batch = NULL;
	}
	raft_free(segment);
}

void raft_entries_split(struct raft_entry *entries, size_t n)
{
	for (size_t from = 0, to; from < n; from = to) {
		for (to = from + 1; to < n && entries[to].batch == entries[from].batch;)
			to++;
		if (heap_any_is_secret(entries + from, to - from))
			segment_split(entries + from, to - from);
	}
}
