/*
 * jansson's allocator; see json_memory.h.
 */
#include "base/table/json_memory.h"

#include <malloc.h>
#include <stdint.h>
#include <string.h>

#include "base/crypt/secret_memory.h"

static _Thread_local struct json_arena *arena;
static _Thread_local bool locked;

static void *json_malloc(size_t size)
{
	const size_t align = _Alignof(max_align_t);
	struct json_arena *a = arena;
	void *p;

	if (locked || !a || !a->open || size >= a->size - a->used) {
		if (a)
			a->spilled = true;
		return locked ? secret_new(size) : malloc(size);
	}
	p = a->bytes + a->used;
	a->used += (size + align - 1) / align * align;
	return p;
}

static void json_free(void *p)
{
	if (!p || (arena && (uintptr_t)p - (uintptr_t)arena->bytes < arena->size))
		return;
	if (secret_owns(p)) {
		secret_free(p, secret_size(p));
		return;
	}
	explicit_bzero(p, malloc_usable_size(p));
	free(p);
}

__attribute__((constructor)) static void install(void)
{
	json_set_alloc_funcs(json_malloc, json_free);
}

void json_arena_begin(struct json_arena *a, void *bytes, size_t size)
{
	*a = (struct json_arena){.bytes = bytes, .size = size, .open = true};
	arena = a;
}

void json_arena_end(struct json_arena *a, json_t *root)
{
	if (a->spilled)
		json_decref(root);
	arena = NULL;
	explicit_bzero(a->bytes, a->used);
}

void json_memory_lock(bool on)
{
	locked = on;
}
