/*
 * Keeps the downloads and git commands of a build from link-local addresses.
 *
 * They run in the host's network namespace, where the containers' filter does not apply. A check of
 * the URL would miss redirects, submodules and names whose address changes, so each connection is
 * checked instead. git is another program, so a seccomp filter reports its calls of connect() to
 * the daemon through a descriptor, the listener. See seccomp_unotify(2).
 */
#pragma once

#include <sys/socket.h>

#include "base/spawn.h"
#include "builder/common/job.h"

/* Returns whether the build has --network=host, and the daemon permits that. */
bool source_link_local_is_allowed(const struct build_job *job);
/* Returns -EPERM if `to` is a link-local address. DNS passes, because git resolves names. */
int source_peer_check(const struct sockaddr *to, struct err *e);

/*
 * Like spawn_start(), but each connect() of the program and its descendants waits for
 * source_connect_check(). The caller closes `ret_listener` in any case, unless it is -1.
 */
pid_t source_spawn_filtered(const struct spawn *s, int *ret_listener);
/* Decides one connect() when the listener is readable. Sets `e` if it refuses the call. */
void source_connect_check(int listener, struct err *e);
