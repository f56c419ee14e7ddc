/*
 * Limits of the HAProxy processes on a node.
 */
#pragma once

#define LIMIT_PROXY_CHECK_MS                                                \
	5000 /* between two queries of HAProxy, and at most between retries \
	      */
#define LIMIT_PROXY_SILENT_CHECKS                                                             \
	4                        /* such periods without a response, after which it is killed \
				  */
#define LIMIT_PROXY_LOG_LINES 50 /* lines that are logged in one such period */
#define LIMIT_PROXY_CONNECTIONS 100000            /* client connections of one process */
#define LIMIT_PROXY_CONNECTION_BYTES (256u << 10) /* of the host's memory for each of them */
#define LIMIT_PROXY_THREADS 16

/* Replaced processes, which finish their connections. See agent/proxy/replaced.h. */
#define LIMIT_PROXY_OLD 128u
#define LIMIT_PROXY_OLD_MEMORY_SHARE 4u /* together they may use this fraction of the memory */
#define LIMIT_PROXY_OLD_ANY_SIZE 8u     /* so many may remain even if they use more */
