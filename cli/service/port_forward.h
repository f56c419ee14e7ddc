/*
 * `port-forward`.
 */
#pragma once

#include "cli/cli.h"

CLI_HANDLER(cli_port_forward);
