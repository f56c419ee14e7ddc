/*
 * Output of `inspect --pretty`.
 *
 * Each function appends the summary of one swarm object, exactly as the docker CLI prints it.
 */
#pragma once

#include "base/buf.h"
#include "cli/views.h"
#include "model/swarm/service.h"

void pretty_node(const struct node *n, struct buf *ret);
/* Formats a secret, or a config if `data` is set. The model's tables do not decode that data. */
void pretty_secret(const struct secret *s, const struct bytes *data, struct buf *ret);
/*
 * Formats a service, and adds what restricts its ports. `networks` holds the names of its networks.
 * `publish_on` is the swarm's default for shoal.publish.on, or NULL.
 */
void pretty_service(const struct service *s, const struct strs *networks, const char *publish_on,
		    int64_t now_ns, struct buf *ret);
