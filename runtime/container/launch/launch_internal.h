/*
 * Internal functions of the launch module.
 *
 * They are shared by the parent's side of containers and of exec processes.
 */
#pragma once

#include "runtime/container/launch/init.h"

#define JOIN_MAX 9

/* The parsed linux.namespaces, with the namespaces to join opened. */
struct namespaces {
	unsigned int flags; /* CLONE_NEW* flags for the clone */
	bool cgroup, time;  /* created later, by the init */
	bool network;       /* created or joined */
	bool user;          /* created */
	bool joins_user, joins_pid;
	struct joined join[JOIN_MAX]; /* terminated by fd -1 */
	size_t n;
};

/* Opens the namespaces to join. */
int namespaces_open(const struct spec *s, struct namespaces *ret, struct err *e);
void namespaces_done(struct namespaces *ns);

/* Calls clone3() and stores a pidfd. The child starts in `cgroup_fd` unless that is -1. */
pid_t launch_clone(unsigned int flags, int cgroup_fd, int exit_signal, int *ret_pidfd);
/*
 * The bridge is an intermediate process that joins namespaces and then clones the init as its own
 * sibling (CLONE_PARENT). It calls bridge_clone(), and then bridge_exit() to report the init and
 * exit. The parent calls bridge_await(), which changes c->pid from the bridge to the init.
 */
pid_t bridge_clone(unsigned int flags, int *ret_pidfd);
_Noreturn void bridge_exit(int sync, int pidfd, const struct err *e);
int bridge_await(struct launched_container *c, struct err *e);
/*
 * Waits for the message `want` and stores its descriptors in `c`. If the init reports a failure,
 * returns that error and stores the init's exit code in *ret_exit_code, which may be NULL.
 */
int launch_await(struct launched_container *c, uint32_t want, int *ret_exit_code, struct err *e);
/*
 * Creates the container's cgroup with its limits and delegates it if needed. Succeeds without a
 * cgroup if it is optional and creating it is not permitted.
 */
int launch_create_cgroup(const struct launch *l, const struct namespaces *ns,
			 struct launched_container *c, struct err *e);
/* Loads or compiles the seccomp filter, if any, and stores the flags to install it with. */
int launch_filter(const struct launch *l, struct buf *ret, unsigned int *ret_flags, struct err *e);
/* Sets oom_score_adj from the parent, because an init in a user namespace could not lower it. */
int launch_set_oom_score(pid_t pid, const struct spec_process *p, struct err *e);
