/*
 * The routes of the backup repository. See docs/design/volumes.md.
 */
#pragma once

#include "api/cluster/swarm.h"

void api_backup_add(struct api_router *r, struct api_swarm *swarm);
