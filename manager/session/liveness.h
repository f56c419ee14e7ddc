/*
 * Which nodes are alive, as the leader sees it: each manager says which agents beat there, and a
 * node that nobody has heard of for three heartbeats (six after a change of leader) is declared
 * down. So is, much sooner, one whose host answers nothing any more; that of most of the others at
 * once is taken for the managers' own trouble, and counts for nothing. Tasks of a node that has
 * been down for a day are given up. The node that led before is in doubt (UNKNOWN) until it is
 * heard of: nothing new is placed there. Time in which the leader, or the follower that has a
 * node's session, was stalled does not count against the node. Followers only collect and report.
 * Called by the dispatcher.
 */
#pragma once

#include "manager/member/member.h"

struct liveness;

/* Of silence: from here on a host is in doubt, and counts when most of them are. */
#define LIVENESS_SUSPECT_MS 1800

struct liveness *liveness_new(struct manager *m);
void liveness_free(struct liveness *l);
void liveness_leading(struct liveness *l, bool leading);
/* The heartbeat is another from now on: agents hear of it now, so their silence begins anew. */
void liveness_period_changed(struct liveness *l);
/* Another manager leads (or, NULL, none is known to, or this one does). */
void liveness_leader(struct liveness *l, const char *other);
/* An agent is in session here, which a new leader does not know yet. */
void liveness_again(struct liveness *l, const char *node);
/* An agent has beaten at this manager. */
void liveness_beat(struct liveness *l, const char *node);
/* An agent has gone on purpose: that it was heard of is no news any more. */
void liveness_left(struct liveness *l, const char *node);
/*
 * The host of a node has answered nothing for `ms`, by what this manager sees. It counts where this
 * manager was the last to hear of the node, or only the node's own manager was.
 */
void liveness_silent(struct liveness *l, const char *node, uint64_t ms);
/* Another manager's report (CONTROL_NODES_ALIVE), on the leader. */
void liveness_report(struct liveness *l, const struct control_request *r);
