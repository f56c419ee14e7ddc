/*
 * Starting and stopping the leader's duties.
 *
 * A duty is work that only the leader does, and that acts through ordinary control requests. All
 * duties start when this node's manager becomes the leader. They stop when it loses the leadership
 * or closes, so none of them has to check whether it leads. README.md lists them.
 */
#pragma once

struct control_answer;
struct control_request;
struct engine;
struct leader_duties;
struct manager;

/* Starts all duties from the state in the store. The manager must be the leader. */
struct leader_duties *leader_duties_start(struct manager *m, struct engine *engine);
/*
 * Cancels their timers, requests and child processes, and frees `d`, which may be NULL. A request
 * that is already in flight may still be committed.
 */
void leader_duties_stop(struct leader_duties *d);
/* Serves CONTROL_FOLLOW_POLL. If `d` is NULL, the response has no polls. */
void leader_duties_follow_poll(struct leader_duties *d, const struct control_request *r,
			       struct control_answer *ret);
