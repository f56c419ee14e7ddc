/*
 * Final process setup and execve().
 *
 * These functions apply resource limits, the user, capabilities and the seccomp filter, and then
 * execute the program. They run in the container's init or in an exec process. The caller must be a
 * single-threaded child, and must exit after a failure because nothing is rolled back.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/process/caps.h"
#include "runtime/container/spec/spec.h"

struct process {
	const struct spec_process *spec;
	uint32_t uid, gid;
	const uint32_t *gids;
	size_t n_gids;
	struct cap_sets caps;
	const struct buf *filter;  /* struct sock_filter array, or NULL */
	unsigned int filter_flags; /* SECCOMP_FILTER_FLAG_* */
	char **env;                /* NULL-terminated; see process_env() */
	const char *personality;   /* linux.personality.domain, or NULL */
};

/* Resets all signals to their defaults and unblocks them, since both states are inherited. */
void process_reset_signals(void);
/* Applies the scheduler, I/O priority and personality. Call it before dropping capabilities. */
int process_set_attrs(const struct process *p, struct err *e);
/* Sets the AppArmor profile and SELinux label for execve(). `proc` must be a trusted procfs. */
int process_set_labels(const struct process *p, int proc, struct err *e);

/* Applies the rlimits and the umask. */
int process_set_limits(const struct process *p, struct err *e);
/*
 * Reduces the bounding set and switches to the process's groups and user, keeping the permitted
 * capabilities for process_restrict(). From then on the process dies with its parent.
 */
int process_set_user(const struct process *p, struct err *e);
/*
 * Applies the capabilities, no_new_privs and the seccomp filter, in an order in which each step is
 * still permitted. *ret_listener receives the filter's notification descriptor if filter_flags has
 * SECCOMP_FILTER_FLAG_NEW_LISTENER, and -1 otherwise.
 */
int process_restrict(const struct process *p, int *ret_listener, struct err *e);
/* Checks that the program exists and looks executable. Fails like process_exec(). */
int process_find(const struct process *p, int *ret_exit_code, struct err *e);
/* With this annotation, the arguments are "INIT -- COMMAND...", and COMMAND has to exist too. */
#define PROCESS_INIT_ANNOTATION "io.shoal.init.checks-command"
/* Like process_find() for that COMMAND, if `s` has the annotation. */
int process_find_command(const struct process *p, const struct spec *s, int *ret_exit_code,
			 struct err *e);
/*
 * Executes the program. Returns only on failure, with -errno and Docker's message. *ret_exit_code
 * is then 127 (not found) or 126 (not executable).
 */
int process_exec(const struct process *p, int *ret_exit_code, struct err *e);
/*
 * Returns `env` as a NULL-terminated array, with HOME=`home` added if it has no HOME. The strings
 * are borrowed from `env`, so free only the array.
 */
char **process_env(const struct spec_strs *env, const char *home);
/* Returns the value of a variable in `env`, or NULL. */
const char *process_getenv(const struct spec_strs *env, const char *name);
/* Sets the caller's CPU affinity from a validated list. Does nothing if `text` is NULL. */
int process_set_affinity(const char *text, struct err *e);
/* Raises the caller's hard limits to those of `p`, which it cannot do inside a user namespace. */
void process_raise_hard_limits(const struct spec_process *p);
