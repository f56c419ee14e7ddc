/*
 * The agent's end of data streams for logs (model/wire/data.h). It dials the manager that asked,
 * shows its ticket, and reads the logs of this node's tasks for it. Called by main with what the
 * session passes on; knows nothing of services.
 */
#pragma once

#include "agent/engine/engine.h"
#include "base/stream/stream.h"
#include "model/wire/data.h"

struct data_logs;

struct data_logs *data_logs_new(struct engine *e, struct stream_hub *hub);
/* Begins a request. One that was begun already is ignored. */
void data_logs_request(struct data_logs *d, const struct data_request *r);
/* Ends all requests. No callback comes after it. */
void data_logs_free(struct data_logs *d);
