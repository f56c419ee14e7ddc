/*
 * Limits of the proxy's access log.
 */
#pragma once

#define LIMIT_ACCESS_SEGMENT (16u << 20) /* bytes of a file, after which the next one begins */
#define LIMIT_ACCESS_SEGMENTS 16         /* files on a node; one more deletes the oldest */
#define LIMIT_ACCESS_DAYS 7              /* after which an entry has been deleted */
#define LIMIT_ACCESS_PIPE (8u << 20)     /* bytes that wait for the daemon; more are dropped */
#define LIMIT_ACCESS_LINE 4090           /* bytes; a pipe keeps writes of up to PIPE_BUF whole */
#define LIMIT_ACCESS_METHOD 32           /* characters that are shown of a method, */
#define LIMIT_ACCESS_HOST 260            /* of a host, */
#define LIMIT_ACCESS_PATH 700            /* and of a path with its query */
