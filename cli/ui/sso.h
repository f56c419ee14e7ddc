/*
 * `login --sso` and `logout --sso`. Both return the exit status.
 */
#pragma once

#include "cli/cli.h"

int sso_login(struct cli *c, const struct flags *f);
int sso_logout(struct cli *c, const struct flags *f);
