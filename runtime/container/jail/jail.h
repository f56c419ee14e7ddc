/*
 * Running a network server of the host without privileges.
 *
 * A jail is less than a container: it has no image, shim or cgroup, and stays in the host's network
 * and PID namespaces. The daemon runs HAProxy in one.
 */
#pragma once

#include <sys/types.h>

#define JAIL_OPTION "--jail"
#define JAIL_UNPOLL_OPTION "--unpoll"

/*
 * Returns the user and group ID of jailed programs. It is above those that containers may ask for
 * and that distributions assign, unless the caller's user namespace lacks such IDs.
 */
uid_t jail_uid(void);

/*
 * Implements `shoal-shim --jail PID-FILE [ro|rw SOURCE TARGET]... -- DIRECTORY PROGRAM
 * ARGUMENT...`. The PID file must exist. The program's root has only the listed mounts; sources
 * that do not exist are skipped. It keeps all descriptors. Returns an exit status if the program
 * cannot be run.
 */
int jail_main(char **arguments);

/*
 * Implements `shoal-shim --unpoll PID`, which removes descriptors 3 and 4 from that process's epoll
 * instances. epoll knows an entry by its file and its number, so this takes a process that has the
 * same files under the same numbers. Returns an exit status.
 */
int jail_unpoll_main(const char *pid);
