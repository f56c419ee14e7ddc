/*
 * Pins the images of services that name only a tag (model/value/image_pin.h).
 *
 * Agent of a task            Leader                               Other agents
 *   NEEDS_PIN        ->        SURVEY, INSPECT             ->
 *                                                          <-       FOUND
 *                              commits CONTROL_IMAGE_PIN
 *                    <-        PINNED
 *
 * manager/share/resolution.h decides whom to ask and what wins. The leader also surveys the
 * managers as soon as a template is created, so that the pin of a loaded image is committed while
 * the first tasks are scheduled. Nothing but the pin is stored: agents repeat their requests to a
 * new leader. Called by sharing.c.
 */
#pragma once

#include "manager/member/member.h"

struct pinning;

/* `send` delivers an order to its node, on whichever manager that has its session. */
struct pinning *pinning_new(struct manager *m, void (*send)(void *arg, const struct share_order *o),
			    void *arg);
void pinning_free(struct pinning *p);

/* Takes a report whose `node` is set. Returns false if it is left to the caller or the leader. */
bool pinning_report(struct pinning *p, const struct share_report *r);
