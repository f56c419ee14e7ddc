/*
 * The manager's part in peer-to-peer image sharing (model/wire/share.h).
 *
 * Reports travel from agent sessions to the leader, and orders travel back. The leader checks
 * whether a node is entitled to the image that it requests, and leaves the rest to
 * manager/share/tracker.h. Reports about pins go to pinning.h. No image data passes through here.
 */
#pragma once

#include "manager/member/member.h"

struct sharing;

struct sharing *sharing_new(struct manager *m);
void sharing_free(struct sharing *h);

/* Handles a SESSION_SHARE frame from a local session. Returns -EPROTO if it is malformed. */
int sharing_reported(struct sharing *h, const struct stream_peer *peer, const struct frame_view *f);
/* Handles a note from another manager: an order if it is from the leader, otherwise a report. */
void sharing_noted(struct sharing *h, bool from_leader, const struct frame_view *f);

/*
 * A query for the managers that have images which a user has built or loaded there, or the files
 * of a shipped source. A manager's query for a source also makes the others download it.
 */
struct originals_query {
	/* Called for each image of each response. A manager that has none does not respond. */
	void (*found)(struct originals_query *q, const char *image, const char *node);
	/* Called for each source that any manager queries. Either function may be NULL. */
	void (*wanted)(struct originals_query *q, const char *source);
	/* Private. */
	struct sharing *sharing;
	struct originals_query *next;
	uint64_t number;
};
/* Ties a query with its functions to the manager. It must be cancelled before it is freed. */
void sharing_originals_open(struct manager *m, struct originals_query *q);
/* Sends the query for these image IDs or sources once, unless its manager has closed. */
void sharing_originals_query(struct originals_query *q, const struct strs *images);
/* Adds the node IDs of the voting managers to `ret`. Returns false if the manager has closed. */
bool sharing_originals_voters(const struct originals_query *q, struct strs *ret);
/* Ends a query. It may be zeroed, or have ended with its manager. */
void sharing_originals_cancel(struct originals_query *q);

struct tag_check;
/* Calls pinning_tags_check() for this manager. */
void sharing_tags_check(struct manager *m, const struct strs *templates, struct tag_check *check);
