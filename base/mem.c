/*
 * Memory allocation and scope-based cleanup. See mem.h.
 */
#include "base/mem.h"

#include <errno.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

#define THREAD_CACHE_MAX 1024 /* bytes of the largest allocation that malloc caches per thread */

static void *mem_or_abort(void *p)
{
	if (!p) {
		static const char text[] = "shoal: out of memory\n";

		(void)!write(STDERR_FILENO, text, sizeof text - 1);
		abort();
	}
	return p;
}

void *xmalloc(size_t size)
{
	return mem_or_abort(malloc(size ? size : 1));
}

/* malloc() may return pages that an earlier allocation made resident, so they are released. */
void *xmalloc_sparse(size_t size)
{
	char *p = xmalloc(size);
	size_t page = (size_t)getpagesize(), head = -(uintptr_t)p % page;

	if (size >= head + page)
		(void)madvise(p + head, (size - head) / page * page, MADV_DONTNEED);
	return p;
}

/* glibc's calloc() bypasses the thread cache before version 2.41, but its malloc() does not. */
void *xcalloc(size_t count, size_t size)
{
	size_t bytes;

	if (!__builtin_mul_overflow(count, size, &bytes) && bytes <= THREAD_CACHE_MAX) {
		void *p = xmalloc(bytes);

		explicit_bzero(p, bytes); /* a compiler would turn memset() back into calloc() */
		return p;
	}
	return mem_or_abort(calloc(count ? count : 1, size ? size : 1));
}

void *xrealloc(void *p, size_t size)
{
	return mem_or_abort(realloc(p, size ? size : 1));
}

void *xreallocarray(void *p, size_t count, size_t size)
{
	return mem_or_abort(reallocarray(p, count ? count : 1, size ? size : 1));
}

void *xmemdup(const void *p, size_t size)
{
	void *copy = xmalloc(size);

	if (size)
		memcpy(copy, p, size);
	return copy;
}

char *xstrdup(const char *s)
{
	return s ? mem_or_abort(strdup(s)) : NULL;
}

char *xstrndup(const char *s, size_t n)
{
	return mem_or_abort(strndup(s, n));
}

char *xasprintf(const char *fmt, ...)
{
	char *s = NULL;
	va_list args;

	va_start(args, fmt);
	if (vasprintf(&s, fmt, args) < 0)
		s = NULL;
	va_end(args);
	return mem_or_abort(s);
}

void str_set(char **dst, const char *s)
{
	char *copy = xstrdup(s);

	free(*dst);
	*dst = copy;
}

void mem_free_at(void *pp)
{
	int saved = errno;

	free(*(void **)pp);
	errno = saved;
}

/* Sets the variable to -1, because a second close() could hit another thread's descriptor. */
void fd_close_at(int *fd)
{
	int saved = errno;

	if (*fd >= 0)
		close(*fd);
	*fd = -1;
	errno = saved;
}

void mem_burn(void *p, size_t size)
{
	if (p)
		explicit_bzero(p, size);
	free(p);
}
