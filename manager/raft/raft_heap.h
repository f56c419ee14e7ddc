/*
 * The allocator for libraft and for buffers that are passed to it.
 *
 * libraft keeps recent entries in plaintext until the log is compacted, and it copies and frees
 * them itself. This allocator puts entries that contain secrets in locked memory, and raft_free()
 * handles both kinds of memory. It is private to manager/raft.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct raft_entry;
struct world;

/* Installs the allocator in libraft. Idempotent. */
void raft_heap_use(void);
/* Returns `n` zeroed bytes, in locked memory if `secret` is set. Free them with raft_free(). */
void *raft_heap_new(size_t n, bool secret);
/* While `secret` is set, raft_malloc() on this thread returns locked memory. */
void raft_heap_secret(bool secret);
/*
 * raft_uv frees two uninitialized pointers if it cannot list its directory during a load. Until the
 * next call, with NULL, raft_free() on this thread does nothing once `errmsg` reports that.
 */
void raft_heap_loading(const char *errmsg);
/*
 * Between these calls, raft_free() on this thread only collects the memory. If that is much, it is
 * then zeroed and freed on the thread pool. The calls may be nested.
 */
void raft_heap_defer_begin(void);
void raft_heap_defer_end(const struct world *world);
/* Like raft_free() between those two calls. */
void raft_heap_free_later(const struct world *world, void *p);
/* Returns whether an entry of `n` bytes, including its envelope (raft_impl.h), contains secrets. */
bool raft_entry_is_secret(const void *p, size_t n);
/*
 * Moves loaded entries that contain secrets to locked memory. raft_uv loads each segment as one
 * allocation, so every entry of an affected segment gets an allocation of its own.
 */
void raft_entries_split(struct raft_entry *entries, size_t n);
