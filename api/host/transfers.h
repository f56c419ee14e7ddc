/*
 * The routes that are transfers (model/wire/transfer.h), and this host's servers for them.
 */
#pragma once

#include "api/cluster/swarm.h"
#include "model/wire/transfer.h"

void api_transfers_add(struct api_router *r, struct api_swarm *swarm);
/* Joins `client` to this host's server for the request, which is borrowed. */
int api_transfer_serve(struct engine *engine, const struct transfer_request *request,
		       struct transfer_end *client, struct err *e);
