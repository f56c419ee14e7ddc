/*
 * The PORTS column of `ps`.
 */
#pragma once

#include "cli/views.h"

/* Returns text such as "9000/udp, 0.0.0.0:8080->80/tcp". The caller frees it. */
char *ports_text(const struct port_view *ports, size_t n);
