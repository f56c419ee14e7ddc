/*
 * Admits new nodes to the swarm.
 *
 * Any manager can serve a join request. It checks the join token, issues a certificate, and sends
 * the new node object to the leader.
 */
#pragma once

#include "base/stream/stream.h"
#include "manager/member/member.h"
#include "model/wire/join.h"

struct join_service;

struct join_service *join_service_new(struct manager *m);
/* Aborts open join streams and frees the service. No callbacks follow. */
void join_service_free(struct join_service *j);
/* Takes over an accepted STREAM_JOIN stream and calls stream_start(). */
void join_accept(struct join_service *j, struct stream *s);
