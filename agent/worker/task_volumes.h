/*
 * Watching what a task's mounts hold.
 *
 * The managers keep a slot on its node only if it has data there, which only the node can tell. A
 * *watch* checks a container's unnamed volumes (model/service/service_data.h) before it starts,
 * while it runs and after its exit, until they hold data. It also finds the mounts that are on no
 * local disk, once. A task without writable volumes or bind mounts has no watch.
 */
#pragma once

#include "agent/engine/engine.h"
#include "agent/worker/runner.h"

struct task_volumes;

/* `changed` is called when task_volumes_describe() has something new for a container. */
struct task_volumes *task_volumes_new(struct engine *engine,
				      void (*changed)(void *arg, const struct container *c),
				      void *arg);
void task_volumes_free(struct task_volumes *all);

/* Begins to watch the task's container, or updates the watch with the task's settings. */
void task_volumes_watch(struct task_volumes *all, const struct container *c, const struct task *t,
			const struct template *tpl);
/* Call this when the container has started or exited. */
void task_volumes_advance(struct task_volumes *all, const struct container *c);
/* Ends the watch. Returns false if the container may have data in an anonymous volume. */
bool task_volumes_forget(struct task_volumes *all, const char *task);

/*
 * These call `done` once the container's volumes are ready for its start, or have been checked
 * after its exit. They return false instead if there is nothing to wait for.
 */
bool task_volumes_await_start(struct task_volumes *all, const struct container *c, engine_done done,
			      void *arg);
bool task_volumes_await_exit(struct task_volumes *all, const struct container *c, engine_done done,
			     void *arg);

/* Adds the findings to `state`. An exit does not count until the volumes have been checked. */
void task_volumes_describe(const struct task_volumes *all, const struct container *c,
			   struct runner_state *state);
