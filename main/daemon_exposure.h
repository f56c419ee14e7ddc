/*
 * The findings of `shoald --check` about firewalls that published ports bypass.
 */
#pragma once

#include "agent/probe/check.h"
#include "main/daemon_options.h"

/* If there is such a firewall, asks the running daemon which ports are exposed. It blocks. */
void daemon_exposure_check(const struct daemon_options *o, const struct host_check *c);
