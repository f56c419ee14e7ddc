/*
 * POST /tasks/{id}/forward, which connects its client to a TCP port of a task on any node.
 */
#pragma once

#include "api/cluster/swarm.h"

void task_forward_ready(struct api_req *r, struct manager *m);
