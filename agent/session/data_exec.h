/*
 * The agent's end of data streams that execute something (model/wire/data.h). It dials the manager
 * that asked, shows its ticket, and joins the stream to a process in a container of one of this
 * node's tasks. Called by main with what the session passes on; knows nothing of services.
 */
#pragma once

#include "agent/engine/engine.h"
#include "base/stream/stream.h"
#include "model/wire/data.h"

struct data_execs;

struct data_execs *data_execs_new(struct engine *e, struct stream_hub *hub);
/* Begins a request. One that was begun already is ignored. */
void data_execs_request(struct data_execs *d, const struct data_request *r);
/* Lets go of all requests; the processes run on. No callback comes after it. */
void data_execs_free(struct data_execs *d);
