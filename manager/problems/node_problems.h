/*
 * The problems of a node.
 */
#pragma once

#include "manager/problems/report.h"
#include "manager/session/usage.h"

/*
 * Reports the node's state, disk and certificate. `host` and `logs` are from its usage report, or
 * NULL. `logs` may name a container of any stack.
 */
void node_problems(const struct store *s, const struct node *n, const struct usage_host *host,
		   const char *logs, int64_t now_ns, const struct problem_sink *sink);
/* Reports the node's own warnings, which may name the objects of any stack. */
void node_warnings_report(const struct store *s, const struct node *n, const struct strs *warnings,
			  const struct problem_sink *sink);
/* Returns a message if a certificate expires soon, or else NULL. The caller frees it. */
char *expiry_message(const struct usage_validity *v, int64_t now_ns);
/* Reports the node if an earlier one in the store has the same hostname. */
void hostname_problems(const struct store *s, const struct node *n,
		       const struct problem_sink *sink);
/* Checks the number of nodes that have the manager role. */
void managers_problems(size_t managers, const struct problem_sink *sink);
