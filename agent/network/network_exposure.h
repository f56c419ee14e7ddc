/*
 * The ports that this host exposes (model/wire/exposure.h).
 */
#pragma once

#include "agent/engine/engine.h"

/* Returns a static string that names the firewalls which published ports bypass, or NULL. */
const char *network_bypassed(struct engine *engine);
/* Appends a warning for each kind of exposed port. It does no work without such a firewall. */
void network_exposure_warnings(struct engine *engine, struct strs *ret);
