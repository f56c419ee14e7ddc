/*
 * Published ports at ::1. IPv6 has no route_localnet: an answer that was translated back to ::1
 * would be dropped. So rules give it a stand-in before it is routed, and ::1 again on its way in.
 * They drop whatever arrives with the stand-in. Internal to net.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"

#define LOOPBACK6_STAND_IN "100::1" /* no network uses it (RFC 6666) */

/* Adds or removes the stand-in's route, which goes with the device. In the caller's namespace. */
int loopback6_allow(const char *device, bool on, struct err *e);
