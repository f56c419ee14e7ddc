/*
 * jansson's allocator.
 *
 * It wipes what jansson frees, because that holds parts of JSON texts that may contain secrets. The
 * first call of a function below installs it; each function affects only the calling thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define JSON_ARENA_BYTES 8192

/*
 * jansson makes several allocations for each value. While an arena is open, the first of them come
 * from it, which suffices for a typical request.
 */
struct json_arena {
	_Alignas(max_align_t) char bytes[JSON_ARENA_BYTES];
	size_t used;
	bool open;
};

void json_arena_begin(struct json_arena *a);
/* Wipes the arena. The values in it must have been freed. */
void json_arena_end(struct json_arena *a);

/* Sets whether new values are allocated in locked memory. They can be freed at any time. */
void json_memory_lock(bool on);
