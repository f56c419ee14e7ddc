/*
 * Warnings about a service's published ports.
 */
#pragma once

#include "manager/control/control.h"

/* Adds a warning to the response if ports will be more or less open than the spec suggests. */
void control_ports_warn(struct control *c, const struct service_spec *spec);
/* Adds a warning if replacing the spec of `old` opens a restricted port to everyone. */
void control_ports_opened_warn(struct control *c, const struct service *old,
			       const struct service_spec *spec);
