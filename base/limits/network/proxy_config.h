/*
 * Limits of HAProxy's configuration (agent/proxy/config).
 */
#pragma once

#define LIMIT_PROXY_SPARE_BACKENDS 64u /* routes that can be added without a reload, at least */
/* HAProxy's buffer, which must hold all headers of a message. Single sign-on sets large cookies. */
#define LIMIT_PROXY_HEADER_BYTES (32u << 10)
#define LIMIT_PROXY_HEADERS 256u           /* HAProxy's slots for the headers of a message */
#define LIMIT_PROXY_H2_WINDOW (512u << 10) /* bytes of an HTTP/2 upload for each round trip */
#define LIMIT_PROXY_H2_STREAMS 512u        /* concurrent requests on an HTTP/2 connection */
/* TCP keep-alive on a silent connection to a task. */
#define LIMIT_PROXY_PROBE_IDLE_S 15u /* until the first probe */
#define LIMIT_PROXY_PROBE_GAP_S 5u
#define LIMIT_PROXY_PROBES 3u /* without a response, after which the connection is closed */
/* Bytes of a chain and its key in PEM. A runtime command must fit in HAProxy's buffer. */
#define LIMIT_PROXY_PEM (14u << 10)
/* Passwords that a node hashes in ten seconds. Other requests wait while it does. */
#define LIMIT_PROXY_ROUTE_LOGINS 50u  /* for one route */
#define LIMIT_PROXY_CLIENT_LOGINS 20u /* for one route and client address */
