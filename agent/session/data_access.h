/*
 * The agent's end of the streams of the proxy's access log (model/wire/data.h).
 */
#pragma once

#include "agent/engine/engine.h"
#include "agent/session/data_stream.h"

/* Starts a request. A duplicate is ignored. */
void data_access_request(struct data_streams *all, struct engine *e, const struct data_request *r);
/* Ends all requests. */
void data_access_done(struct data_streams *all);
