/*
 * Images from and for other nodes, as the engine's pulls see it. The swarm's side is
 * agent/engine/engine_share.h. Called by agent/image, on the loop thread.
 */
#pragma once

#include "agent/engine/engine_share.h"
#include "runtime/registry/fetch.h"

struct engine;
struct share;

struct share *share_new(struct engine *e, struct fetcher *fetcher);
/* Ends what is sent; that holds the engine until it has. */
void share_close(struct share *h);
/* After the fetcher. NULL is allowed. */
void share_free(struct share *h);

/* The swarm as the supply of one pull. NULL when this node shares no images. */
struct supply *pending_pull(struct share *h, const char *ref);
/* That pull has ended. To the error of one that failed is added why other nodes did not help. */
void pending_pull_end(struct supply *s, int status, struct err *e);

/* Asks which images a prune must keep. Outside a swarm it returns false and never calls `done`. */
bool share_request_keep(struct share *h, share_answered done, void *arg);
