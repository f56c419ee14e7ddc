/*
 * The builds of a stack that a manager deploys from a git checkout.
 *
 * Such a build has no client. It can use neither a file outside the checkout, nor an SSH agent, nor
 * registry credentials.
 */
#pragma once

#include "model/compose/stack.h"

/* Fills `builds` and `built_images` of `ret`, or adds problems. It moves the builds' secrets. */
void checkout_builds_make(struct compose_project *p, struct stack *s, struct compose_reading *ret);
