/*
 * The feature level that a request needs of the leader.
 *
 * An older leader stores labels and skips members that it does not know, and reports success. It
 * cannot refuse them itself, so the manager that forwards the request does.
 */
#pragma once

#include "manager/control/control.h"

/*
 * Returns -EINVAL if the node `leader` would ignore a part of the request. If it would do something
 * similar instead, this sets `ret_warning` to a static text for the response. `leader` may be NULL.
 */
int leader_level_check(const struct store *s, const char *leader, const struct control_request *r,
		       const char **ret_warning, struct err *e);
