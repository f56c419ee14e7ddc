/*
 * A response that streams a merged log. service_logs.c implements it, and proxy_logs.c shares it.
 */
#pragma once

#include "api/cluster/swarm.h"
#include "api/container/log_out.h"

struct reading {
	struct manager *manager;
	const struct access_token *token;
	struct service_logs *logs;
	struct log_out out;
	bool details;
};

/* Returns a state that the request owns. */
struct reading *reading_new(struct api_req *r, struct manager *m, bool tty);
/* Begins the response. `logs` must be set. */
void reading_reply(struct api_req *r, struct reading *f, const char *type);
/* Closes `logs`, and ends the response after what is buffered. */
void reading_end(struct reading *f);
