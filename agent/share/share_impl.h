/*
 * What the files of agent/share know of each other.
 */
#pragma once

#include <stdatomic.h>

#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_share.h"
#include "agent/share/share.h"

/* An image that a pull of this node waits for. All but the first three are under the share's lock.
 */
struct pending {
	struct supply supply;
	struct share *share;
	atomic_uint holds;
	struct pending *next;
	struct share_report report; /* how it stands */
	bool report_due;
	struct share_name told;   /* the name under which the leader knows it */
	struct share_order order; /* the last one */
	uint64_t heard_ms;
	struct image_offer offer; /* once its layers are on their way */
	struct strmap senders;    /* blob's digest: the node that sent the last of it */
	struct err why;           /* of the last node that did not deliver */
	unsigned spread;          /* so that takers ask different sources for the same layer */
};

struct share {
	struct engine *engine;
	struct fetcher *fetcher;
	/* The loop's own. */
	struct engine_share_link link; /* without a hub: detached */
	uv_timer_t tick;
	bool expected;
	unsigned sends;
	struct share_query *queries;
	struct survey_reply *replies;
	/* Under the lock, which is held for moments only. */
	pthread_mutex_t lock;
	pthread_cond_t ordered; /* a want has an order, or has ended */
	bool open;              /* there is a loop to be woken */
	uv_async_t wake;
	struct pending *pendings;
	struct grant *grants;
	struct wire *wires;
};

/* ---- share.c ---- */

struct share *share_lock(struct share *h);
void share_unlock_at(struct share **h);
/* Holds the lock to the end of the scope. */
#define auto_share_lock CLEANUP(share_unlock_at) __attribute__((unused)) struct share

/* With the lock held: the loop looks at wants and wires. */
void share_wake(struct share *h);
/* With the lock held: waits for `cond`, but not for long. 0, or -ECANCELED. */
int share_wait(struct share *h, pthread_cond_t *cond, struct cancel *cancel, struct err *e);
/* On the loop. Without a link it is lost. */
int share_report(struct share *h, const struct share_report *r);

static inline struct offer_request share_download_request(const struct share_name *name)
{
	return (struct offer_request){name->ref, name->digest, name->platform};
}

/* ---- want.c; all with the lock held ---- */

/* On the loop: reports those that have changed, or all. */
void pending_pulls_report(struct share *h, bool all);
/* On the loop: whether there is a want of that name. */
bool pending_pulls_ordered(struct share *h, const struct share_order *o);
/* The offer of an image that is on its way here, or NULL. */
const struct image_offer *pending_pulls_offer(struct share *h, const struct share_name *name);
void pending_pull_changed(struct pending *w);
/* That node is not asked again. */
void pending_pull_avoid(struct pending *w, const char *node, const struct err *why);

/* ---- take.c: offer() and blob() of a want's supply ---- */

int take_offer(struct supply *s, struct cancel *cancel, struct image_offer *ret, struct err *e);
int take_blob(struct supply *s, const struct supply_part *part, struct cancel *cancel,
	      struct err *e);

/* ---- send.c; with the lock held ---- */

/* The order's node may have its image from here, for a while. */
void grant_give(struct share *h, const struct share_order *o);
void grants_expire(struct share *h, uint64_t now_ms);

/* ---- query.c and survey.c; on the loop, without the lock ---- */

/* Takes a SHARE_PINNED or SHARE_KEEP. */
void queries_answer(struct share *h, const struct share_order *o);
/* Takes a SHARE_SURVEY or SHARE_INSPECT. */
void survey_answer(struct share *h, const struct share_order *o);
