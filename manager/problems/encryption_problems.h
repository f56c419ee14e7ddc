/*
 * The problems of swarm-wide encryption, and of its absence.
 */
#pragma once

#include "manager/problems/report.h"

/* Reports a node that cannot follow the swarm's setting. */
void node_encryption_problems(const struct store *s, const struct node *n,
			      const struct problem_sink *sink);

/* Reports why a swarm that has a node with a public address does not encrypt yet. */
void plain_traffic_problems(const struct store *s, int64_t now_ns, const struct problem_sink *sink);
