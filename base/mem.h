/*
 * Memory allocation and scope-based cleanup.
 *
 * Small allocations abort when memory runs out, since no useful recovery is possible. Data whose
 * size comes from outside belongs in a struct buf or another container with a limit, so that it
 * fails cleanly.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <unistd.h>

#define ARRAY_LEN(a) (sizeof(a) / sizeof((a)[0]))
#define MIN_OF(a, b) ((a) < (b) ? (a) : (b))
#define MAX_OF(a, b) ((a) > (b) ? (a) : (b))

#define container_of(ptr, type, member) ((type *)((char *)(ptr)-offsetof(type, member)))

/* Returns the pointer or descriptor and clears the variable, to transfer ownership. */
#define TAKE_PTR(p)                         \
	({                                  \
		__typeof__(p) taken_ = (p); \
		(p) = NULL;                 \
		taken_;                     \
	})
#define TAKE_FD(fd)                \
	({                         \
		int taken_ = (fd); \
		(fd) = -1;         \
		taken_;            \
	})

#define CLEANUP(fn) __attribute__((cleanup(fn)))
#define auto_free CLEANUP(mem_free_at)
#define auto_close CLEANUP(fd_close_at)

/* These abort on failure and never return NULL, except for xstrdup(NULL). Release with free(). */
void *xmalloc(size_t size);
void *xcalloc(size_t count, size_t size);
void *xrealloc(void *p, size_t size);
void *xreallocarray(void *p, size_t count, size_t size);
void *xmemdup(const void *p, size_t size);
char *xstrdup(const char *s);
char *xstrndup(const char *s, size_t n);
char *xasprintf(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* Like xmalloc(), for a large, long-lived block. Its pages become resident only when used. */
void *xmalloc_sparse(size_t size);

/* Frees `*dst` and replaces it with a copy of `s`, which may be NULL. */
void str_set(char **dst, const char *s);

/* Helpers for optional strings, where NULL and "" both mean "not set". */
static inline const char *str_or_empty(const char *s)
{
	return s ? s : "";
}

static inline bool str_is_set(const char *s)
{
	return s && s[0];
}

/* CLEANUP() handlers. They take the address of the variable and preserve errno. */
void mem_free_at(void *pp);
void fd_close_at(int *fd);

/* Wipes a secret in a way that the compiler cannot optimize away, then frees it. Accepts NULL. */
void mem_burn(void *p, size_t size);
