/*
 * Asking the user to confirm a removal or a loss.
 */
#pragma once

#include "cli/cli.h"

/* Prompts, and returns true if the reply is "y" or "Y". End of input means no. */
bool cli_confirmed(struct cli *c, const char *prompt);
