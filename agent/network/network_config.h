/*
 * Validation of the daemon's network settings.
 *
 * The daemon fills in a struct network_config (see local/network_defaults.h) and validates it here
 * before it opens the engine.
 */
#pragma once

#include "agent/network/local/network_defaults.h"

/* Returns 0, or a negative errno with a message that names the invalid setting. */
int network_config_check(const struct network_config *c, struct err *e);
