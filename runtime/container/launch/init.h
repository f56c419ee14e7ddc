/*
 * The child's side of a launch.
 *
 * The container's init, or an exec process, runs this code between clone3() and execve(). It
 * synchronises with its parent through the messages below, on a SOCK_SEQPACKET socket pair.
 */
#pragma once

#include <stdint.h>

#include "runtime/container/launch/launch.h"

enum sync_type {
	SYNC_READY = 1,    /* from the init, with the descriptors listed in `fds` */
	SYNC_FAILED = 2,   /* from the init, with `code`, `exit_code` and `text` */
	SYNC_START = 3,    /* to the init: execute the program */
	SYNC_CONTINUE = 4, /* to the init: continue; from the init: the parent may now exit */
	SYNC_MOUNTED = 5,  /* from the init: the mounts exist, so hooks can run */
	SYNC_BRIDGE = 6,   /* from the bridge process, with the init's pidfd */
	SYNC_LISTENER = 7, /* from the init, with the seccomp notification descriptor */
};

enum sync_fds {
	SYNC_FD_CONSOLE = 1,
	SYNC_FD_DNS_UDP = 2,
	SYNC_FD_DNS_TCP = 4,
	SYNC_FD_PIDFD = 8,
	SYNC_FD_LISTENER = 16,
};

struct sync_message {
	uint32_t type;
	int32_t code;
	int32_t exit_code;
	uint32_t fds;
	char text[ERR_MSG_MAX];
};

/* Sends a message with up to four descriptors, which the caller keeps. */
int sync_send(int fd, const struct sync_message *m, const int *fds, size_t n_fds);
/* Receives a message and up to `max` descriptors. Returns 1, 0 at EOF, or -errno. */
int sync_recv(int fd, struct sync_message *ret, int *ret_fds, size_t max, size_t *ret_n);

/* A namespace to join. */
struct joined {
	int fd; /* -1 terminates a list */
	unsigned int flag;
	const char *path;
};

/* Joins all namespaces in `list`, in the order that the caller's privileges require. */
int namespaces_join(const struct joined *list, struct err *e);

struct rootfs;

struct init_args {
	const struct launch *launch;
	const struct cgroup *cgroup; /* NULL: no cgroup */
	bool in_cgroup;              /* the cgroup has already been joined */
	const struct buf *filter;
	unsigned int filter_flags;
	const struct joined *join; /* namespaces to join; NULL: already joined */
	const struct rootfs *root; /* prepared by rootfs_sources(), or NULL */
	int sync;
	unsigned int unshared; /* CLONE_NEW* flags of the clone; for exec, the namespaces to join */
	bool enters_empty;     /* it is still in its parent's mount namespace; see rootfs.h */
	bool new_cgroupns;
	bool own_userns; /* created or joined */
	bool new_timens;
	const struct exec *exec; /* init_exec() only */
};

/* Returns true if hooks must run after the init's mounts and before its pivot_root(). */
bool init_stops_mounted(const struct spec *s);
/* If launch->place is set, waits until it has moved the caller into its cgroup. */
int init_await_place(const struct init_args *a, struct err *e);
/* Sets up the container, waits for SYNC_START and executes the program. */
_Noreturn void init_run(const struct init_args *a);
/* The same for a process that joins a running container. */
_Noreturn void init_exec(const struct init_args *a);

/*
 * Brings up `lo` if `own_net` is set and, if l->dns is set, binds the DNS sockets to 127.0.0.11 in
 * the caller's network namespace.
 */
int init_net(const struct launch *l, bool own_net, int *ret_udp, int *ret_tcp, struct err *e);
