/*
 * Limits of log files, and of the log drivers that send messages to a receiver.
 */
#pragma once

#define LIMIT_LOG_FILE_SIZE (10 << 20)   /* bytes of a json-file log's file, without max-size */
#define LIMIT_LOG_FILES_KEPT 5           /* files of such a log, without max-file */
#define LIMIT_LOG_HELD_FILES 16          /* later files that a slow reader keeps open */
#define LIMIT_LOG_HELD_BYTES (256 << 20) /* their bytes, from which on it opens no further one */

#define LIMIT_LOG_BUFFER_DEFAULT (1u << 20) /* bytes queued in non-blocking mode, as in Docker */
#define LIMIT_LOG_BUFFER_ASYNC (64u << 20)  /* the same with fluentd-async */
#define LIMIT_LOG_BUFFER (1u << 30)         /* the largest max-buffer-size */
#define LIMIT_LOG_BLOCKING (64u << 10)      /* bytes queued before a container is blocked */
#define LIMIT_LOG_CONNECT_MS 5000           /* timeout of a connection attempt, including TLS */
#define LIMIT_LOG_RETRY_MS 5000             /* up to which the pause between attempts grows */
#define LIMIT_LOG_FLUSH_MS 10000 /* wait for the receiver after an exit in blocking mode */
#define LIMIT_LOG_HURRY_MS 1000  /* the same after a stop or kill, and in non-blocking mode */
#define LIMIT_GELF_CHUNKS 128    /* datagrams of one GELF message (the protocol's limit) */
