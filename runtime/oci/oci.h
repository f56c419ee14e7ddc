/*
 * shoal-oci, the OCI runtime command.
 *
 * It implements runc's commands, flags and output on top of runtime/container/. There is no event
 * loop: each invocation is a process that runs one command and exits. This header declares the
 * entry point for main/shoal-oci.c and the helpers that the commands share.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/spec/spec.h"

/* Global options and state. */
struct oci {
	char **main_argv; /* for self_protect() */
	char *root;       /* --root: contains one state directory per container */
	char *log;        /* --log; if NULL, errors go only to stderr */
	char *log_path;   /* `log` as an absolute path */
	char *log_format_text;
	bool log_json;
	bool debug;
	bool systemd_cgroup;
	char *rootless; /* ignored; accepted for compatibility with runc */
	char *criu;     /* likewise */
	bool help, version;
	unsigned int listen_fds; /* LISTEN_FDS: number of descriptors passed, starting at 3 */
};

/* The flags of all commands. Each command's option table selects the ones that it accepts. */
struct oci_flags {
	char *bundle;
	char *console_socket;
	char *pidfd_socket;
	char *pid_file;
	int64_t preserve_fds;
	bool no_pivot;
	bool no_new_keyring;
	bool no_subreaper;
	bool keep;
	bool detach;
	bool force;
	bool all;
	bool quiet;
	bool stats;
	bool tty;
	bool no_new_privs;
	bool ignore_paused;
	bool rootless;
	bool help;
	char *format;
	char *process;
	char *user;
	char *cwd;
	char *apparmor;
	char *process_label;
	char *interval;
	char *resources;
	struct spec_strs env;
	struct spec_strs caps;
	struct spec_strs additional_gids;
	struct spec_strs cgroups;
	char *memory, *memory_reservation, *memory_swap, *kernel_memory, *kernel_memory_tcp;
	char *cpuset_cpus, *cpuset_mems;
	int64_t cpu_period, cpu_quota, cpu_share, cpu_rt_period, cpu_rt_runtime, cpu_burst,
		cpu_idle;
	int64_t pids_limit, blkio_weight;
};

/* Runs shoal-oci and returns its exit status. */
int oci_main(int argc, char **argv);

/*
 * The commands. `argv` holds the positional arguments and is NULL-terminated. Each returns the exit
 * status, or -errno with a message in `e`, which becomes exit status 1.
 */
int oci_create(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_run(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_start(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_state(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_list(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_kill(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_delete(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_spec(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_features(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_exec(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_ps(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_pause(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_resume(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_update(struct oci *o, struct oci_flags *f, char **argv, struct err *e);
int oci_events(struct oci *o, struct oci_flags *f, char **argv, struct err *e);

/* Logs a warning to the same destinations as errors. */
void oci_warn(const struct oci *o, const char *text);
/* oci_warn() as a callback for hooks_run_all(). */
void oci_warn_of_hook(const void *o, const char *text);
/* Makes a path absolute, using the working directory. NULL gives NULL. The caller frees it. */
char *oci_absolute(const char *path);
/* Writes all of `text` to standard output. */
int oci_print(const struct buf *text, struct err *e);
