/*
 * A swarm's TaskDefaults: the log driver for new tasks of services that have none.
 *
 * The cluster object stores them as JSON, which earlier releases did not validate. Each function
 * takes that text, or NULL if there is none.
 */
#pragma once

#include "model/swarm/task_spec.h"

/* Validates the defaults. Returns 0, -EINVAL, or -ENOSYS for an unknown driver. */
int task_defaults_check(const char *json, struct err *e);
/* Returns the log driver, or NULL if there is none or it is invalid. The caller frees it. */
struct driver *task_defaults_log_driver(const char *json);
/* Returns whether both texts have the same settings, valid or not. */
bool task_defaults_equal(const char *a, const char *b);
