/*
 * The handlers of the LLBBridge service. Their argument is the connection's struct solve_table.
 */
#pragma once

#include "base/grpc/grpc.h"

int gateway_ping(struct grpc_call *call, void *table, struct err *e);
int gateway_solve(struct grpc_call *call, void *table, struct err *e);
int gateway_evaluate(struct grpc_call *call, void *table, struct err *e);
int gateway_return(struct grpc_call *call, void *table, struct err *e);
