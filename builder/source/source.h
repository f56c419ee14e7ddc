/*
 * The files that a build reads from outside: its Dockerfile, contexts, URLs and git repositories.
 *
 * These functions report their own vertices.
 */
#pragma once

#include "builder/common/job.h"
#include "builder/plan/plan.h"

struct build_sources;

struct build_sources *sources_new(const struct build_job *job);
/* Releases all trees. Accepts NULL. */
void sources_free(struct build_sources *s);

struct build_dockerfile {
	char *name;
	char *text; /* NUL-terminated */
	size_t n;
	struct build_vertex *vertex; /* the vertex that loaded it, for warnings */
};
/* Loads the Dockerfile, which `s` owns. Call this first. */
int sources_dockerfile(struct build_sources *s, const struct build_dockerfile **ret, struct err *e);

/*
 * Fetches a source. A context lacks the files that its ignore file excludes. The tree is valid
 * until sources_free(). Call this once for each source; several threads may do so at once.
 */
int sources_open(struct build_sources *s, const struct plan_source *source,
		 const struct build_tree **ret, struct err *e);
