/*
 * The agent's end of remote exec streams (model/wire/data.h).
 *
 * It connects to the requesting manager, presents its ticket, and attaches the stream to a process
 * in the container of one of this node's tasks. The node layer passes it the session's requests.
 */
#pragma once

#include "agent/engine/engine.h"
#include "base/stream/stream.h"
#include "model/wire/data.h"

struct data_execs;

struct data_execs *data_execs_new(struct engine *e, struct stream_hub *hub);
/* Starts a request. A duplicate is ignored. */
void data_execs_request(struct data_execs *d, const struct data_request *r);
/* Abandons all requests. The processes keep running, and no more callbacks are made. */
void data_execs_free(struct data_execs *d);
