/*
 * A release's replacement for two libraries that Debian's HAProxy links and Shoal's never calls.
 *
 * HAProxy calls libsystemd only with the option -Ws, and OpenTracing only for a filter of that
 * name. With their own dependencies, they would add 1.7 MB to the tarball.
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
UNUSED_FUNCTION(sd_notify)
UNUSED_FUNCTION(sd_notifyf)
