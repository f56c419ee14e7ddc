/*
 * The progress of one build, on its way to a Status call.
 *
 * The build's threads add reports, and the call's thread sends them. If the queue is full, the
 * build waits for the client. Reports are dropped instead if nobody is reading or the build has
 * been cancelled.
 */
#pragma once

#include "base/cancel.h"
#include "builder/common/progress.h"

#define STATUS_SALT_BYTES 28

struct status_queue {
	uint8_t salt[STATUS_SALT_BYTES]; /* keeps the vertices of different builds apart */
	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct buf pending; /* encoded bk_status messages; concatenated, they form a valid one */
	bool reading, reader_cancelled;
	bool cancelled, closed;
};

void status_init(struct status_queue *q);
void status_done(struct status_queue *q);

struct build_sink status_sink(struct status_queue *q);
/* Stops the build from waiting for the client. This is a callback for cancel_watch(). */
void status_cancel(void *queue);
/* Marks the end of the reports. */
void status_close(struct status_queue *q);

/*
 * Passes all reports to `send` until the queue is closed and empty, `send` fails, or `cancel` is
 * set. Returns -EBUSY if there is another reader.
 */
int status_read(struct status_queue *q,
		int (*send)(void *arg, const void *p, size_t n, struct err *e), void *arg,
		struct cancel *cancel, struct err *e);
