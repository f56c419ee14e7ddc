/*
 * The handlers for GET /info and GET /system/df, which system.c registers.
 */
#pragma once

#include "agent/engine/engine.h"
#include "api/cluster/swarm.h"
#include "api/router.h"

/*
 * The engine's version in /version and /info. Tools compare it with Docker's releases, so it is the
 * release that introduced the newest API version. Shoal's own version is a component in /version.
 * It cannot be in the suffix, because cAdvisor rejects a version that has more than one X.Y.Z.
 */
#define SYSTEM_DOCKER_VERSION "29.6.0+shoal"

void system_info_handler(struct api_req *r);
void system_df_handler(struct api_req *r);
/* Returns a value from os-release without its quotes, or NULL. The caller frees it. */
char *os_release(const char *key);
