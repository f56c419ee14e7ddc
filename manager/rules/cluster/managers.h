/*
 * The list of managers that other nodes are given.
 */
#pragma once

#include "manager/store/store.h"
#include "model/wire/session.h"

/* Returns the managers' node IDs and addresses. The caller frees the array and its elements. */
void managers_list(const struct store *s, struct session_manager **ret_v, size_t *ret_n);
