/*
 * Internals of exec in tasks.
 *
 * This header is private to the task_exec*.c files.
 */
#pragma once

#include "manager/data/data.h"
#include "manager/member/member.h"
#include "manager/data/task_exec.h"

struct live {
	struct task_exec v; /* the public part */
	struct task_execs *all;
	struct buf request; /* the configuration as JSON, until it is sent to the node */
	uint32_t rows, cols;
	bool detach;
	struct data_open_request pending;
	struct stream *stream;
	const struct task_exec_ops *ops; /* NULL if no client is attached */
	void *arg;
	struct buf out; /* one frame of output waiting for the client */
	int out_stream;
	struct buf in; /* input waiting for the node */
	size_t in_flight;
	bool in_over, in_full, paused;
	bool left;         /* the client has left; its remaining input is still forwarded */
	bool notified;     /* the client has been told that the exec ended */
	uint64_t since_ms; /* when the current state was entered */
	struct world_timer limit, soon;
	struct live *next;
};

struct task_execs {
	struct manager *manager;
	struct live *first; /* oldest first */
	size_t n;
	struct store_watch watch;
};

static inline struct live *live_of(struct task_exec *v)
{
	return container_of(v, struct live, v);
}

static inline const struct world *world_of(const struct task_execs *all)
{
	return manager_world(all->manager);
}

/* task_exec_stream.c: initialises an exec whose `all` is set. */
void live_init(struct live *x);
void live_state_set(struct live *x, enum task_exec_state state);
/* Takes over the data stream once the node has connected. */
void live_taken(struct data_open_request *a, struct stream *s);
/* Ends the exec with an error instead of an exit code. */
void live_broken(struct live *x, int code, const char *why);
void live_stream_drop(struct live *x, int code, const char *why);
