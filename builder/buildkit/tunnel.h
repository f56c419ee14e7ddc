/*
 * Control.Session: a session that is tunneled through a call on the control connection.
 *
 * Bake opens one if targets share a context, and clients without POST /session use nothing else.
 */
#pragma once

#include "base/grpc/grpc.h"

int control_session(struct grpc_call *call, void *arg, struct err *e);
