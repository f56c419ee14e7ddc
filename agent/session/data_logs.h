/*
 * The agent's end of log streams (model/wire/data.h).
 *
 * It connects to the requesting manager, presents its ticket, and sends the logs of this node's
 * tasks or of its proxy. The node layer passes it the session's requests.
 */
#pragma once

#include "agent/engine/engine.h"
#include "base/stream/stream.h"
#include "model/wire/data.h"

struct data_logs;

struct data_logs *data_logs_new(struct engine *e, struct stream_hub *hub);
/* Starts a request. A duplicate is ignored. */
void data_logs_request(struct data_logs *d, const struct data_request *r);
/* Ends all requests. No more callbacks are made. */
void data_logs_free(struct data_logs *d);
