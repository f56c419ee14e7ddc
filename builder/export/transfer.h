/*
 * Pulls and pushes on behalf of a build, with its client's credentials, its cancellation and
 * progress on a vertex. A reference may also be that of a local cache (local_cache.h). This header
 * is private to builder/export.
 */
#pragma once

#include "builder/common/job.h"
#include "runtime/registry/pull/pull.h"
#include "runtime/registry/push/push.h"

/* It must not be moved while it is open. */
struct build_pull {
	const struct build_job *job;
	struct pull *pull; /* NULL for a local cache */
	const char *local; /* its reference, borrowed */
	struct cancel_watch watch;
};

/* Prepares requests for `ref`. `platform` may be NULL. Call build_pull_done() after an error too.
 */
int build_pull_open(const struct build_job *job, const char *ref, const char *platform,
		    struct build_pull *ret, struct err *e);
void build_pull_done(struct build_pull *p);
#define auto_build_pull CLEANUP(build_pull_done) struct build_pull
/* Like pull_document(). The caller frees `ret` even after an error. */
int build_pull_document(struct build_pull *p, struct oci_document *ret, char **ret_config,
			struct err *e);
/* Calls pull_layers(), and reports each layer that it downloads. */
int build_pull_layers(struct build_pull *p, const struct pull_chain *chain,
		      struct build_vertex *vertex, struct err *e);

/* Pushes the only item of `o` to the full reference `name`. See push_run_item(). */
int build_push(const struct build_job *job, struct outgoing *o, const char *name,
	       struct build_vertex *vertex, struct documents *ret, struct err *e);
