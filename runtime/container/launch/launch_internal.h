/*
 * What the files of launch.h share. Nobody else includes this.
 */
#pragma once

#include "runtime/container/launch/init.h"

#define JOIN_MAX 9

/* linux.namespaces, opened. */
struct namespaces {
	unsigned int flags; /* to be made by the clone */
	bool cgroup, time;  /* made later, by the init */
	bool network;       /* it has one, made or joined */
	bool user;          /* a new one */
	bool joins_user;
	struct joined join[JOIN_MAX]; /* ends with a descriptor of -1 */
	size_t n;
	int pid_back; /* the caller's own pid namespace, when it has joined another */
};

int namespaces_open(const struct spec *s, struct namespaces *ret, struct err *e);
/* Closes, and takes the caller back to its own pid namespace. */
void namespaces_done(struct namespaces *ns);

/* clone3() with a descriptor of the child; `cgroup_fd` -1: the group stays. */
pid_t launch_clone(unsigned int flags, int cgroup_fd, int exit_signal, int *ret_pidfd);
/*
 * A process that joins namespaces and then clones the init as its own sibling (CLONE_PARENT). These
 * are its clone, its end, in which it reports the init, and its parent's half: c->pid is first the
 * bridge's, then the init's.
 */
pid_t bridge_clone(unsigned int flags, int *ret_pidfd);
_Noreturn void bridge_end(int sync, int pidfd, const struct err *e);
int bridge_cross(struct launched_container *c, struct err *e);
/*
 * Waits for the init's message and takes its descriptors. 0, or why the init failed. Then
 * *ret_exit_code (may be NULL) is what the init reports; otherwise it is not changed.
 */
int launch_await(struct launched_container *c, uint32_t want, int *ret_exit_code, struct err *e);
/*
 * Makes the container's group with its limits, and gives it to the user who may divide it. If the
 * group is optional and may not be made, that is success without one.
 */
int launch_make_cgroup(const struct launch *l, const struct namespaces *ns,
		       struct launched_container *c, struct err *e);
/* The compiled filter of the launch, and the flags for its loading. */
int launch_filter(const struct launch *l, struct buf *ret, unsigned int *ret_flags, struct err *e);
/*
 * Sets oom_score_adj from outside, because in a user namespace of its own the init could not lower
 * it.
 */
int launch_set_oom_score(pid_t pid, const struct spec_process *p, struct err *e);
