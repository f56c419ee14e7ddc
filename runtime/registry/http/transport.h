/*
 * The libcurl options that tie a transfer to the host. This header is private to runtime/registry.
 */
#pragma once

#include <curl/curl.h>

#include "base/ca_store.h"

/* Makes `c` verify servers and proxies against `store`, and keeps it from loading host modules. */
void transport_options_set(CURL *c, const struct ca_store *store);
