/*
 * Network namespaces and their sysctls.
 *
 * A thread "visits" a namespace: it enters, opens a socket or writes a sysctl, and returns. A
 * namespace without processes is kept alive by a bind mount. Internal to net.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "base/mem.h"

struct netns_visit {
	int home; /* the namespace to return to; -1: no visit in progress */
};

#define NETNS_VISIT_INIT ((struct netns_visit){-1})
#define auto_visit CLEANUP(netns_leave) struct netns_visit

/* Moves only the calling thread into the namespace. Does nothing if `netns_fd` is -1. */
int netns_enter(struct netns_visit *v, int netns_fd, struct err *e);
/*
 * Returns to the original namespace. Aborts on failure, since the thread must not work elsewhere.
 */
void netns_leave(struct netns_visit *v);

/* Returns a descriptor for the calling thread's namespace, which the caller closes, or -errno. */
int netns_self(struct err *e);

/*
 * Creates a namespace and enters it. netns_leave() destroys it unless something holds a reference.
 */
int netns_enter_new(struct netns_visit *v, struct err *e);

/*
 * Opens the namespace that is bind-mounted at `path`, creating it if necessary, which sets
 * *ret_made. A plain file that a crash left at `path` is reused as the mount point.
 */
int netns_keep(const char *path, int *ret_fd, bool *ret_made, struct err *e);
/* Bind-mounts the calling thread's namespace at `path`. */
int netns_keep_own(const char *path, struct err *e);
/* Opens the namespace at `path`. Returns -ENOENT if the path is missing or is only a plain file. */
int netns_open(const char *path, int *ret_fd, struct err *e);
/* Unmounts the namespace and removes `path`. A missing one is not an error. */
int netns_drop(const char *path, struct err *e);

/*
 * Writes a sysctl in the calling thread's namespace. `path` is relative to /proc/sys/net. Returns
 * -ENOENT without setting `e` if it does not exist, for example on a kernel without IPv6.
 */
int sysctl_write(const char *path, const char *value, struct err *e);
/* Returns the sysctl's numeric value, or -errno. */
int sysctl_read(const char *path);
