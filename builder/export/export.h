/*
 * Delivering the result of a build: to the image store, a registry or the client.
 *
 * These functions report their own vertices.
 */
#pragma once

#include "builder/common/job.h"

struct build_exports {
	struct build_targets outputs;
	struct build_targets cache_to;
};

/* Validates types and attributes, so that a mistake is reported before anything is built. */
int export_check(const struct build_exports *exports, struct err *e);
/* Writes all outputs and caches, and adds BuildKit's response keys to `ret`. */
int export_result(const struct build_job *job, const struct build_result *result,
		  const struct build_exports *exports, struct strmap *ret, struct err *e);
