/*
 * Protecting the runtime from its containers.
 *
 * These functions keep the runtime's binary, command line, environment and raised file limit away
 * from container processes. The shim calls them at startup, as do the commands of shoal-oci that
 * create processes in a container.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"

/*
 * Makes sure that the binary is not writable. A container could otherwise execute /proc/self/exe
 * and later overwrite the file (CVE-2019-5736). Unless the binary is already read-only, the caller
 * re-executes itself from a detached read-only mount, or from a sealed memfd if it may not mount,
 * and this function does not return.
 */
int self_protect(char **argv, struct err *e);
/* Executes the protected binary again. Returns only if that fails. */
void self_execute(char **argv, char **env);

/*
 * Until execve(), a new container process has its parent's command line and environment. /proc
 * shows the command line to the whole PID namespace, including host paths and the values of `exec
 * --env`, so both are blanked during the clone. self_args_record() records their location once.
 * self_hide() blanks them and returns false if there is nothing to hide; self_show() restores them.
 */
void self_args_record(char **argv);
bool self_hide(void);
void self_show(void);
/* Returns the environment from before self_hide(), for hooks that the new process runs. */
char **self_environment(void);

/*
 * The daemon raises RLIMIT_NOFILE to the hard limit, but its children need the original soft limit:
 * some programs use select(), and others close every descriptor up to the limit. self_files_raise()
 * raises it and remembers the old value. self_files_env() formats that value as an environment
 * entry, or returns NULL if nothing was raised. The spawned program restores it by calling
 * self_files_restore() first.
 */
#define SELF_FILES_TEXT 48
void self_files_raise(void);
const char *self_files_env(char ret[SELF_FILES_TEXT]);
void self_files_restore(void);
