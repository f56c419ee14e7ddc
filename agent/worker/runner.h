/*
 * What the worker asks of the engine, and nothing more: prepare a task's container, start, stop and
 * remove it. The engine implements it (agent/worker/runner_engine.c); tests bring their own. A task
 * has one operation at a time, and each is answered exactly once, from the loop, never from within
 * the call.
 */
#pragma once

#include "model/swarm/service.h"
#include "model/swarm/task.h"

struct vault;

/* A task's container as far as it is known. Strings live during the call that brings it. */
struct runner_state {
	bool exists;
	bool running;
	bool started;         /* it has run at some time */
	const char *starting; /* it runs and is not ready: one of TASK_AWAITS_… */
	bool unhealthy, paused;
	const char *container; /* its id */
	int64_t pid;
	int exit_code;                   /* of a container that has ended */
	const char *error;               /* why it ended, if that says more than the code */
	int64_t finished_ns;             /* wall clock */
	const struct port_status *ports; /* published on this node; NULL: none */
	const char *doing; /* set while it is prepared: what takes long, and how far it is */
};

/*
 * `status` is 0, -EAGAIN for a failure that may pass (it is tried again), or another -errno with
 * the reason. After a start, -ENOEXEC says that the program could not be executed: `state` has exit
 * code 126 or 127.
 */
typedef void (*runner_done)(void *arg, int status, const struct runner_state *state,
			    const struct err *e);

/*
 * The container has ended, for whatever reason; or its health has changed while it runs, or
 * whether it is paused; or preparing it takes long.
 */
typedef void (*runner_changed)(void *arg, const char *task, const struct runner_state *state);

struct runner_ops {
	/*
	 * Makes networks, root and container. It is 0 as well if they exist already. The structs
	 * live until `done`.
	 */
	void (*prepare)(void *arg, const struct task *t, const struct template *tpl,
			runner_done done, void *done_arg);
	/* What is being prepared is not wanted any more: it may end soon, with -ECANCELED. */
	void (*give_up)(void *arg, const char *task);
	/*
	 * With the files of its secrets and configs. -ENOKEY: one of them has not come from a
	 * manager yet; the worker tries again when it has.
	 */
	void (*start)(void *arg, const struct task *t, const struct template *tpl,
		      const struct vault *vault, runner_done done, void *done_arg);
	/*
	 * The stop signal, then SIGKILL after the grace period. It is 0 as well if the container
	 * does not run.
	 */
	void (*stop)(void *arg, const char *task, int64_t grace_ns, runner_done done,
		     void *done_arg);
	/*
	 * Removes the container, and kills it first if it still runs. It is 0 as well if there is
	 * none.
	 */
	void (*remove)(void *arg, const char *task, runner_done done, void *done_arg);
	/* What became of it, after a restart of the daemon. */
	void (*inspect)(void *arg, const char *task, struct runner_state *ret);
	/* Sets who is told of such changes from now on. */
	void (*watch)(void *arg, runner_changed changed, void *changed_arg);
	/*
	 * The ids of all tasks that have containers here, including those that the worker does not
	 * know.
	 */
	void (*list)(void *arg, struct strs *ret);
};

struct runner {
	const struct runner_ops *ops;
	void *arg;
};
