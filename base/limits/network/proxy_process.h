/*
 * Limits of the HAProxy processes on a node.
 */
#pragma once

#define LIMIT_PROXY_CHECK_MS 5000   /* between two queries of HAProxy, and at most between retries \
				     */
#define LIMIT_PROXY_SILENT_CHECKS 4 /* such periods without a response, after which it is killed \
				     */
#define LIMIT_PROXY_OLD_CHECKS 720  /* such periods for which a replaced process may run */
#define LIMIT_PROXY_OLD 8           /* replaced processes; one more kills the oldest */
#define LIMIT_PROXY_LOG_LINES 50    /* lines that are logged in one such period */
#define LIMIT_PROXY_CONNECTIONS 100000            /* client connections of one process */
#define LIMIT_PROXY_CONNECTION_BYTES (256u << 10) /* of the host's memory for each of them */
#define LIMIT_PROXY_THREADS 16
