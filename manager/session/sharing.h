/*
 * A manager's part in the sharing of images (model/wire/share.h): reports go from sessions to the
 * leader, orders the other way. The leader looks up whether a node may have what it wants, and lets
 * manager/share/tracker.h decide the rest. pinning.h gets the reports that are for it. No byte of
 * an image passes here. Called by the dispatcher and the manager.
 */
#pragma once

#include "manager/member/member.h"

struct sharing;

struct sharing *sharing_new(struct manager *m);
void sharing_free(struct sharing *h);

/* A SESSION_SHARE of an agent that is in session here. -EPROTO for a damaged one. */
int sharing_reported(struct sharing *h, const struct stream_peer *peer, const struct frame_view *f);
/* What another manager passes on: an order if it comes from the leader, else a report. */
void sharing_noted(struct sharing *h, bool from_leader, const struct frame_view *f);
