/*
 * A release's replacement for a library that Debian's HAProxy links and Shoal's never calls.
 *
 * HAProxy calls OpenTracing only for a filter of that name.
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
