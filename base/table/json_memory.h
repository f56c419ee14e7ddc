/*
 * jansson's allocator.
 *
 * It wipes what jansson frees, because that holds parts of JSON texts that may contain secrets. The
 * first call of a function below installs it; each function affects only the calling thread.
 */
#pragma once

#include <jansson.h>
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
	bool spilled; /* something was allocated elsewhere */
};

void json_arena_begin(struct json_arena *a);
/* Frees `root`, which must hold all values in the arena or be NULL, and wipes the arena. */
void json_arena_end(struct json_arena *a, json_t *root);

/* Sets whether new values are allocated in locked memory. They can be freed at any time. */
void json_memory_lock(bool on);
