/*
 * Polls the tags of services that have the label shoal.image.follow, on the leader.
 *
 * Services with the same tag and the same credentials share a poll. A result that differs from a
 * service's stored state is written with CONTROL_IMAGE_FOLLOW. A digest that is due
 * (manager/rules/service_follow.h) is then deployed with an ordinary update, whose caller is the
 * state's owner. Without such a service, no timer runs.
 */
#pragma once

struct engine;
struct manager;
struct image_follower;

struct image_follower *image_follower_start(struct manager *m, struct engine *engine);
void image_follower_stop(struct image_follower *f);
