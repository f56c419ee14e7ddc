/*
 * Support for published ports on ::1.
 *
 * IPv6 has no route_localnet, so the kernel would drop a reply that NAT has translated back to ::1.
 * Our rules replace ::1 with a placeholder address before routing and restore it on input. They
 * drop any packet that arrives with the placeholder. Internal to net.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"

#define LOOPBACK6_PLACEHOLDER "100::1" /* in the discard-only prefix (RFC 6666) */

/*
 * Adds or removes the local route for the placeholder, in the calling thread's namespace. The route
 * disappears with the device.
 */
int loopback6_allow(const char *device, bool on, struct err *e);
