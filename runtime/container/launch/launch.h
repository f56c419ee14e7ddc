/*
 * Makes a container: its control group, its namespaces, and its init up to the point where only the
 * program is missing. Then starts it. Also puts a further process into a running container. Used by
 * the shim and by shoal-oci. The caller must have a single thread, since it is cloned.
 */
#pragma once

#include <sys/types.h>

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/cgroup/cgroup.h"
#include "runtime/container/process/hooks.h"
#include "runtime/container/root/mount_overlay.h"
#include "runtime/container/spec/spec.h"

struct launch {
	const struct spec *spec;
	/* Settings beyond the specification. All of them may be left out. */
	const struct mount_layers *layers; /* instead of root.path, if there are any */
	const char *user;                  /* instead of process.user; see user.h */
	const struct spec_strs *groups;    /* more of them, by name or number */
	const char *seccomp_filter; /* a file of seccomp_filter_ensure(), instead of linux.seccomp
				     */
	bool dns;                   /* sockets on 127.0.0.11 are made in its network namespace */
	uint16_t dns_port;

	const char *id; /* for hooks; NULL: none are run */
	const char *bundle;
	int stdio[3];     /* become 0, 1, 2 of the container; not used with a terminal */
	int start_socket; /* a listening SOCK_SEQPACKET, if launch_start() is to come from another
			     process; 0: the caller starts it */
	unsigned int preserve_fds; /* number of descriptors from 3 on that the program gets */
	bool detached; /* the process outlives its parent, from launch_detach() or launch_start() on
			*/
	/*
	 * Puts the init into its group if the caller has no right to, or not to all of it. NULL:
	 * the init is cloned into it, or joins it. The init waits for that.
	 */
	int (*place)(void *arg, pid_t pid, struct err *e);
	void *place_arg;
	bool cgroup_held;     /* its group exists, with a process that keeps it */
	bool cgroup_optional; /* if its group may not be made, it goes without one */
	bool no_pivot;
	bool no_new_keyring;
};

struct launched_container {
	pid_t pid;
	int pidfd;
	int sync;    /* to the init: see launch_start() */
	int netns;   /* -1 without a network namespace */
	int dns_udp; /* -1 unless wanted */
	int dns_tcp;
	int console; /* the terminal's master, -1 without */
	struct cgroup cgroup;
	bool has_cgroup;
};

#define CONTAINER_INIT                              \
	((struct launched_container){.pidfd = -1,   \
				     .sync = -1,    \
				     .netns = -1,   \
				     .dns_udp = -1, \
				     .dns_tcp = -1, \
				     .console = -1})

/*
 * The working directory must be a folder of the runtime's own. If the root has no path of its own
 * it is attached over that folder, only in the container's mount namespace. After a failure nothing
 * is left. The caller is the parent of the init.
 */
int launch_create(const struct launch *l, struct launched_container *ret, struct err *e);
/*
 * launch_create() in two steps, for a caller that writes down the pid before hooks run. After a
 * failed launch_finish() the caller calls launch_abort(). *ret_exit_code is 126 or 127 if the
 * program cannot be executed, else 0.
 */
int launch_begin(const struct launch *l, struct launched_container *ret, struct err *e);
int launch_finish(const struct launch *l, struct launched_container *c, int *ret_exit_code,
		  struct err *e);
/* With a start_socket: from now on the init lives without its parent. */
int launch_detach(struct launched_container *c, struct err *e);
/* Lets the init execute the program. The result comes on `sync`: see launch_result(). */
int launch_start(struct launched_container *c, struct err *e);
/*
 * Call it when `sync` is readable after launch_start(). 0 if the program runs, else -errno with
 * *ret_exit_code 126 or 127. Closes `sync`. `state` is for the listener of a seccomp filter with
 * SCMP_ACT_NOTIFY; without it such a filter fails.
 */
int launch_result(struct launched_container *c, const struct hook_state *state, int *ret_exit_code,
		  struct err *e);
/* Kills what is left, waits for the init, removes the control group, closes everything. */
void launch_abort(struct launched_container *c);

/* Closes all descriptors; the container lives on. */
void container_close(struct launched_container *c);

/* The pid behind a descriptor, as our own procfs counts; -1 when it has ended. */
pid_t launch_pid_of(int pidfd);

struct exec {
	const struct launch *launch; /* its spec's process is what is executed */
	pid_t pid;                   /* of the container's init, and its descriptor */
	int pidfd;
	const struct cgroup *cgroup; /* NULL: the caller's own */
};

/*
 * Makes a process in the namespaces of a running container, up to its program. Then it is handled
 * like a container: launch_start(), launch_result(), launch_abort() (which leaves the group alone).
 */
int launch_exec(const struct exec *x, struct launched_container *ret, int *ret_exit_code,
		struct err *e);
