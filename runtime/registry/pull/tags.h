/*
 * Listing the tags of a repository. This header is private to runtime/registry.
 */
#pragma once

#include "runtime/registry/request.h"

/* Appends all tags of the repository to the empty `ret`, which the caller frees even on failure. */
int tags_list(struct repository *repo, struct registry_conn *conn, struct strs *ret, struct err *e);
