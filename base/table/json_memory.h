/*
 * jansson's allocator.
 *
 * It wipes what jansson frees, because that holds parts of JSON texts that may contain secrets. It
 * is installed before main(). Each function affects only the calling thread.
 */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

/* Room for a typical request. */
struct json_arena_space {
	_Alignas(max_align_t) char bytes[8192];
};

/*
 * jansson makes several allocations for each value. While an arena is open, the first of them come
 * from it.
 */
struct json_arena {
	char *bytes;
	size_t size, used;
	bool open;
	bool spilled; /* something was allocated elsewhere */
};

/* `bytes` must have the alignment of max_align_t, and `size` must be a multiple of that. */
void json_arena_begin(struct json_arena *a, void *bytes, size_t size);
/* Frees `root`, which must hold all values in the arena or be NULL, and wipes the arena. */
void json_arena_end(struct json_arena *a, json_t *root);

/* Sets whether new values are allocated in locked memory. They can be freed at any time. */
void json_memory_lock(bool on);
