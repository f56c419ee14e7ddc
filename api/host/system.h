/*
 * The handlers for GET /info and GET /system/df, which system.c registers.
 */
#pragma once

#include "agent/engine/engine.h"
#include "api/cluster/swarm.h"
#include "api/router.h"

void system_info_handler(struct api_req *r);
void system_df_handler(struct api_req *r);
