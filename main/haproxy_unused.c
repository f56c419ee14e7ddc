/*
 * A release's replacement for three libraries that Debian's HAProxy loads and Shoal's does not
 * need. With their own dependencies, they would add more than 1.6 MB to the tarball.
 *
 * - OpenTracing: HAProxy calls it only for a filter of that name.
 * - libm: only Lua scripts call it, and the proxy's configuration has none.
 * - jemalloc: HAProxy uses glibc's allocator if no library defines malloc() and mallctl().
 *
 * Do not define a function that libc also has, such as frexp(): this one would hide it.
 */
#include <stdlib.h>

#define UNUSED_FUNCTION(name)                                             \
	__attribute__((visibility("default"), noreturn)) void name(void); \
	void name(void)                                                   \
	{                                                                 \
		abort();                                                  \
	}

UNUSED_FUNCTION(otc_ext_init)
UNUSED_FUNCTION(otc_file_read)
UNUSED_FUNCTION(otc_text_map_add)
UNUSED_FUNCTION(otc_text_map_destroy)
UNUSED_FUNCTION(otc_text_map_new)
UNUSED_FUNCTION(otc_tracer_load)
UNUSED_FUNCTION(otc_tracer_start)

UNUSED_FUNCTION(acos)
UNUSED_FUNCTION(asin)
UNUSED_FUNCTION(atan2)
UNUSED_FUNCTION(cos)
UNUSED_FUNCTION(cosh)
UNUSED_FUNCTION(exp)
UNUSED_FUNCTION(fmod)
UNUSED_FUNCTION(log)
UNUSED_FUNCTION(log10)
UNUSED_FUNCTION(log2)
UNUSED_FUNCTION(pow)
UNUSED_FUNCTION(sin)
UNUSED_FUNCTION(sinh)
UNUSED_FUNCTION(sqrt)
UNUSED_FUNCTION(tan)
UNUSED_FUNCTION(tanh)
