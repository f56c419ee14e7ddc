/*
 * The findings of `shoald --check` about the host's firewalls.
 */
#pragma once

#include "agent/probe/check.h"
#include "main/daemon_options.h"

/* Asks the running daemon, if any, which ports are exposed or blocked. It blocks. */
void daemon_exposure_check(const struct daemon_options *o, const struct host_check *c);
