/*
 * Turning the options of a Solve call into the builder's request.
 *
 * These functions fail with -EINVAL for a malformed option, and with -ENOSYS for a feature that
 * Shoal lacks. The caller frees their results even after a failure.
 */
#pragma once

#include "builder/builder.h"
#include "model/buildkit/control.h"
#include "model/buildkit/gateway.h"

/*
 * Before it builds from a URL, buildx 0.31 and later uses LLB to look there for a policy file. It
 * continues without one only if the error contains the words "not found".
 */
#define LLB_REFUSAL "Shoal does not support raw LLB: a Dockerfile was not found in the request"
#define POLICY_REFUSAL "Shoal does not support source policies; build with --policy disabled=true"

/* Reads the outputs of Control.Solve, and refuses what no build could honor. */
int options_read_exports(const struct bk_solve_request *solve, struct build_exports *ret,
			 struct err *e);
/* Reads what to build, from `gateway` if that is not NULL, and otherwise from `solve` alone. */
int options_read_request(const struct bk_solve_request *solve,
			 const struct bk_gateway_request *gateway, struct build_request *ret,
			 struct err *e);
