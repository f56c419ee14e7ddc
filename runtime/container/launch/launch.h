/*
 * Creating and starting containers.
 *
 * Creating a container sets up its cgroup, its namespaces and its init process, which then waits
 * just before execve(). Starting it executes the program. Exec processes, which are added to a
 * running container, take the same two steps. The shim and shoal-oci use this module. The caller is
 * cloned, so it must be single-threaded.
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
	/* Optional settings beyond the OCI specification. */
	const struct mount_layers *layers; /* if not empty, replaces root.path */
	const char *user;                  /* replaces process.user; see user.h */
	const struct spec_strs *groups;    /* additional groups, by name or number */
	const char *seccomp_filter; /* from seccomp_filter_ensure(); replaces linux.seccomp */
	bool dns;                   /* bind DNS sockets to 127.0.0.11 in the container */
	uint16_t dns_port;

	const char *id; /* passed to hooks; if set, creation also checks that the program exists */
	const char *bundle;
	int stdio[3]; /* the container's descriptors 0, 1 and 2; unused with a terminal */
	/*
	 * A listening SOCK_SEQPACKET socket through which another process starts the container, or
	 * 0 if the caller does.
	 */
	int start_socket;
	/*
	 * A descriptor that the init closes first, or 0. The peer of this connection then learns of
	 * the caller's death even while the init is stuck in a mount.
	 */
	int private_fd;
	int empty_mounts;          /* from rootfs_empty_create(), or 0; it only saves time */
	unsigned int preserve_fds; /* descriptors from 3 on that the program inherits */
	bool detached; /* the process outlives its parent after launch_detach() or launch_start() */
	/*
	 * Moves the init into its cgroup when the caller lacks the privileges to; the init waits
	 * for it. If NULL, the init is cloned into the cgroup or joins it itself.
	 */
	int (*place)(void *arg, pid_t pid, struct err *e);
	void *place_arg;
	bool cgroup_held;       /* the cgroup exists and a placeholder process keeps it alive */
	bool cgroup_everywhere; /* v1: leave the caller's cgroup in every hierarchy */
	bool cgroup_optional;   /* run without a cgroup if creating one is not permitted */
	bool no_pivot;
	bool no_new_keyring;
};

struct launched_container {
	pid_t pid;
	int pidfd;
	int sync;    /* socket to the init; see launch_start() */
	int netns;   /* -1 without a network namespace */
	int dns_udp; /* -1 unless requested */
	int dns_tcp;
	int console; /* terminal master; -1 without a terminal */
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
 * Creates a container whose init is a child of the caller. A failure leaves nothing behind. The
 * working directory must belong to the runtime: a root without its own path is attached over it, in
 * the container's mount namespace only. Release `ret` with container_close() or launch_abort().
 */
int launch_create(const struct launch *l, struct launched_container *ret, int *ret_exit_code,
		  struct err *e);
/*
 * launch_create() in two steps, for a caller that records the PID before hooks run. If
 * launch_finish() fails, the caller must call launch_abort(). *ret_exit_code is then 126 or 127 if
 * the program cannot be executed.
 */
int launch_begin(const struct launch *l, struct launched_container *ret, struct err *e);
int launch_finish(const struct launch *l, struct launched_container *c, int *ret_exit_code,
		  struct err *e);
/* Lets the init outlive its parent. Requires a start_socket. */
int launch_detach(struct launched_container *c, struct err *e);
/* Tells the init to execute the program. The outcome arrives on `sync`; see launch_result(). */
int launch_start(struct launched_container *c, struct err *e);
/*
 * Reads the outcome of launch_start() once `sync` is readable, and closes `sync`. Returns 0 if the
 * program runs, or else -errno with *ret_exit_code 126 or 127. `state` is sent to the seccomp
 * listener; if it is NULL, a filter with SCMP_ACT_NOTIFY fails.
 */
int launch_result(struct launched_container *c, const struct hook_state *state, int *ret_exit_code,
		  struct err *e);
/* Kills all processes, reaps the init, removes the cgroup and closes all descriptors. */
void launch_abort(struct launched_container *c);

/* Closes all descriptors. The container keeps running. */
void container_close(struct launched_container *c);

/* Returns the PID of a pidfd as our procfs sees it, 0 if the process has been reaped, or -errno. */
pid_t launch_pid_of(int pidfd);

struct exec {
	const struct launch *launch; /* spec->process is the process to run */
	pid_t pid;                   /* PID and pidfd of the container's init */
	int pidfd;
	const struct cgroup *cgroup; /* NULL: stay in the caller's cgroup */
};

/*
 * Creates a process in the namespaces of a running container, stopped just before execve(). Handle
 * it like a container, with launch_start(), launch_result() and launch_abort(), which does not
 * touch the cgroup in this case.
 */
int launch_exec(const struct exec *x, struct launched_container *ret, int *ret_exit_code,
		struct err *e);
