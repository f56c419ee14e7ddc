/*
 * Whether containers are confined by AppArmor. agent/container/spec/apparmor.c implements this.
 */
#pragma once

#include <stdbool.h>

/* Returns whether AppArmor is enabled and apparmor_parser is installed. It checks only once. */
bool engine_has_apparmor(void);
