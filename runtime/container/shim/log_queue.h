/*
 * The queue of messages for a forwarding log driver.
 *
 * The shim queues messages here and hands them to the forwarder, a shoal-log process that talks to
 * the receiver (log_helper.h). Nothing here blocks. If the queue is full, a blocking queue makes
 * the shim stop reading the container's output, and a non-blocking one drops new messages. A
 * forwarder that dies is replaced.
 */
#pragma once

#include <poll.h>

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/shim/log_helper.h"
#include "runtime/container/shim/log_split.h"
#include "runtime/container/shim/shim_config.h"

struct log_queue {
	int helper; /* the forwarder's binary, which is not owned */
	bool non_blocking;
	size_t max_bytes;
	uint64_t max_messages;

	struct buf records;
	size_t start;      /* bytes of `records` that were handed over */
	uint64_t messages; /* records after `start` */
	uint64_t dropped;  /* not counting those in `counters` */

	pid_t pid;  /* the forwarder; 0 if none is running */
	int socket; /* -1 if none is running */
	struct log_counters *counters;
	uint64_t handed;   /* messages that this forwarder was given */
	bool stalled;      /* the socket is full */
	uint64_t spawn_ms; /* when to replace a dead forwarder */

	bool ready;        /* the first forwarder has started successfully */
	bool ending;       /* no more messages will be added */
	struct err error;  /* the last failure; before `ready`, it is final */
	bool failing;      /* nothing has been sent since */
	uint64_t failures; /* counts failures */
};

/* Creates the queue and starts its forwarder. Returns NULL on failure. */
struct log_queue *log_queue_new(const struct shim_forward_config *c, int helper, struct err *e);
/* Kills the forwarder and frees the queue. */
void log_queue_free(struct log_queue *q);

void log_queue_put(struct log_queue *q, const struct log_message *m, const char *text);
/* Hands over as many messages as the forwarder accepts. */
void log_queue_flush(struct log_queue *q);
/* Returns true if the container's output must wait. */
bool log_queue_blocks(const struct log_queue *q);
/* Returns the number of messages that were lost so far. */
uint64_t log_queue_dropped(const struct log_queue *q);
/* Returns whether the forwarder has dropped a message, and its first notice has yet to be read. */
bool log_queue_awaits_reason(const struct log_queue *q);

/* Returns what to poll for, after replacing a dead forwarder if that is due. */
struct pollfd log_queue_poll(struct log_queue *q, int *timeout_ms);
void log_queue_handle(struct log_queue *q, short revents);
/* Handles the exit of any child process. */
void log_queue_reaped(struct log_queue *q, pid_t pid);

/* Lets the forwarder exit once it has sent everything. */
void log_queue_end(struct log_queue *q);
bool log_queue_has_ended(const struct log_queue *q);
/* Kills the forwarder and counts all unsent messages as dropped. */
void log_queue_abandon(struct log_queue *q);
