/*
 * The problems of the tunnels between nodes, from the tests in their usage reports.
 */
#pragma once

#include "manager/problems/report.h"
#include "manager/session/usage.h"
#include "manager/store/idset.h"

/* What one scan has found so far. Zero it at first. */
struct tunnel_survey {
	const struct service *service;    /* if set, only the tunnels that it uses are reported */
	struct idset hosts[TUNNEL_KINDS]; /* the nodes on which its tasks use each kind */
	bool hosts_known;
	struct idset pairs; /* that have been reported */
	struct idset nodes; /* whose overlays lose traffic */
};

/* Reports the node's failed tests, once for each pair of nodes. */
void tunnel_problems(struct tunnel_survey *v, const struct store *s, const struct usage *usage,
		     const struct node *n, const struct problem_sink *sink);
/* Returns advice that replaces that of a task's problem if a tunnel may cause it, or NULL. */
const char *tunnel_advice(const struct tunnel_survey *v, const struct store *s,
			  const struct problem *p);
void tunnel_survey_done(struct tunnel_survey *v);
