/*
 * Replacements for libuv's TCP handles, on the simulated network.
 *
 * uv.h declares most of the interface. loop.c calls socket_close() from uv_close().
 */
#pragma once

#include <stdbool.h>
#include <uv.h>

struct host;

void socket_close(uv_tcp_t *t, bool reset);
/* Frees all sockets, so that the process can simulate another run. */
void sockets_free(void);
/* Adds silent connections to the backlog of the host's cluster port until it holds `n`. */
void socket_backlog_fill(struct host *h, unsigned n);
