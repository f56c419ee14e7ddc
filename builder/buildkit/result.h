/*
 * The result of a build as a client in gateway mode sees it.
 *
 * Bake passes the result of one target to the next as a graph of LLB operations, which it does not
 * interpret. Our graph is one source operation whose identifier is "CHAIN@ORIGIN"; see build_state.
 */
#pragma once

#include "builder/common/job.h"
#include "model/buildkit/gateway.h"

/* Describes the images. Free the zeroed `ret` with table_done(). */
void result_describe(const struct build_result *result, struct bk_result *ret);
/* Returns that identifier of a graph from result_describe(), "" if it is empty, or else NULL. */
const char *result_chain(const struct bk_definition *definition);
/* Returns true if `returned` has the references and the metadata of `sent`. */
bool result_is_unchanged(const struct bk_result *sent, const struct bk_result *returned);
