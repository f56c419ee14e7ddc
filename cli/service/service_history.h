/*
 * `service history`, and the target of a rollback.
 */
#pragma once

#include "cli/cli.h"

/*
 * Gets the value of ?rollback= for the flag --to, which may be unset. Fails if that version's image
 * is gone, which the leader cannot tell. The result is valid as long as `f`.
 */
int service_rollback_target(struct cli *c, const struct flags *f, const char **ret, struct err *e);
