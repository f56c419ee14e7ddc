/*
 * Keeps the downloads and git commands of a build from link-local addresses.
 *
 * They run in the host's network namespace, where the containers' filter does not apply. A check of
 * the URL would miss redirects, submodules and names whose address changes, so each connection is
 * checked instead.
 */
#pragma once

#include <sys/socket.h>

#include "builder/common/job.h"

/* Returns whether the build has --network=host, and the daemon permits that. */
bool source_link_local_is_allowed(const struct build_job *job);
/* Returns -EPERM if `to` is a link-local address. DNS passes, because git resolves names. */
int source_peer_check(const struct sockaddr *to, struct err *e);
