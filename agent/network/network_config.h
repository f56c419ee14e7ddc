/*
 * The daemon's settings for networks, by dockerd's names: the network "bridge", the pools that
 * subnets come from, and default options. Pure. main reads and checks them; the networks use them.
 */
#pragma once

#include "agent/network/local/network_defaults.h"

/* -EINVAL with a sentence that names the setting. The calls below are for checked settings. */
int network_config_check(const struct network_config *c, struct err *e);
