/*
 * Tells an endpoint's requested MAC address from the default one.
 */
#pragma once

#include "model/host/container.h"

/*
 * Returns whether the MAC address was derived from the IP address, as in a running container or its
 * inspect document. It is then no request, and must follow the next IP address.
 */
bool endpoint_mac_is_derived(const struct endpoint_settings *s);
