/*
 * Limits of HAProxy's configuration (agent/proxy/config).
 */
#pragma once

#define LIMIT_PROXY_SPARE_BACKENDS 64u /* routes that can be added without a reload, at least */
/* Bytes of a chain and its key in PEM. A runtime command must fit in HAProxy's 16 KiB buffer. */
#define LIMIT_PROXY_PEM (14u << 10)
/* Passwords that a node hashes in ten seconds. Other requests wait while it does. */
#define LIMIT_PROXY_ROUTE_LOGINS 50u  /* for one route */
#define LIMIT_PROXY_CLIENT_LOGINS 20u /* for one route and client address */
