/*
 * Loading libcurl on first use.
 *
 * libcurl brings libraries for Kerberos, LDAP, SSH and more, which cost memory and startup time in
 * a daemon that may never contact a registry. So no program links it. libcurl.c defines the
 * functions that we use under their own names, and forwards each call. Callers include
 * <curl/curl.h> as usual and keep its type checks.
 *
 * The first call loads the library, which blocks, so none may come from the event loop. If it
 * cannot be loaded, each function fails as it does when it is out of memory.
 */
#pragma once

#include "base/err.h"

/*
 * Loads and initializes libcurl, unless that has been done. Call it before a transfer, to learn
 * why the library is unusable. Returns 0 or -ELIBACC; after a failure, the next call tries again.
 */
int libcurl_load(struct err *e);
