/*
 * Access to a container's files from the daemon.
 *
 * A view is a descriptor of the container's root with its mounts. A running container's view is its
 * own mount namespace, which the view keeps alive. For any other container the view mounts the
 * overlay, volumes and bind mounts itself. An overlay must not be mounted twice, so a container has
 * at most one view, which its users share, and a start or removal waits until that is closed.
 */
#pragma once

#include "agent/container/state/container_live.h"

/* On success the callee must call container_view_release(). On failure `v` is NULL. */
typedef void (*container_view_opened)(void *arg, struct container_view *v, const struct err *e);
/* Opens the view, in order with the container's other operations. */
void container_view_open(struct container_live *l, container_view_opened done, void *arg);
void container_view_release(struct container_view *v);
/* Returns the container, which stays allocated as long as its view, even if it is removed. */
struct container_live *container_view_live(const struct container_view *v);

/* These two are thread-safe. */

/* Returns the root's descriptor, for runtime/container/root/path.h. It belongs to the view. */
int container_view_root(const struct container_view *v);
/* Returns -EBUSY if the view's users must release it now. They poll this as they work or wait. */
int container_view_check(const struct container_view *v, struct err *e);

enum view_eviction {
	VIEW_FOR_START,   /* its users have LIMIT_COPY_START_MS to finish */
	VIEW_FOR_REMOVAL, /* they must stop now */
};
/*
 * Waits until the container has no view, and then calls container_cleanup(). Only the running
 * operation may call it. If the view's users are stuck, a removal goes on without them, and for a
 * start `done` is called while the container still has the view.
 */
void container_view_evict(struct container_live *l, enum view_eviction why, void (*done)(void *arg),
			  void *arg);
/* Gives the view's users LIMIT_COPY_START_MS to finish. */
void container_view_set_deadline(struct container_view *v);
/* Returns the number of the view's users. */
unsigned container_view_users(const struct container_view *v);

/* ---- container_view_root.c. These block, and return the root's descriptor or -errno. ---- */

/*
 * Opens the root of the mount namespace of the process `pidfd`, and sets `*ret_namespace` to a
 * descriptor that keeps its mounts alive. Returns -ESRCH if the process has exited.
 */
int container_root_join(int pidfd, int *ret_namespace, struct err *e);
/*
 * Mounts the files of a container that is not running. They stay mounted until the root is closed.
 * Its volumes and images must already be mounted on the host.
 */
int container_root_mount(const struct engine *engine, const struct container *c, struct err *e);
