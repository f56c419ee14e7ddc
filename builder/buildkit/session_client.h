/*
 * The operations of a build's client, as calls on its session.
 */
#pragma once

#include "builder/common/client.h"

/* The client's `arg` is the session's struct grpc_conn. */
extern const struct build_client_ops session_client_ops;
