/*
 * Creates a network namespace that a container can join.
 */
#pragma once

#include "base/err.h"

/* Returns the only descriptor of a new namespace whose loopback interface is up, or -errno. */
int netns_create(struct err *e);
