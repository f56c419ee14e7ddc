/*
 * The Status of a network in API 1.52 and later: the used and free addresses of each subnet.
 */
#pragma once

#include "api/host/networks.h"

/*
 * Responds with `json`, the network's JSON, which it takes over. It adds the Status if the client's
 * API has it and this node knows it; only managers know that of an overlay.
 */
void subnet_status_reply(struct api_req *r, const struct network_ref *n, struct buf *json);
