/*
 * Warnings about a service's published ports.
 */
#pragma once

#include "manager/control/control.h"

/* Adds a warning to the response if ports will be more or less open than the spec suggests. */
void control_ports_warn(struct control *c, const struct service_spec *spec);
