/*
 * Judges the addresses that a new network of the swarm asks for: families, subnets, and the MTU
 * that they need. Pure; called by control_network.c.
 */
#pragma once

#include "manager/control/control.h"

/* 0, or why the network cannot be made. */
int control_subnets_check(const struct store *view, const struct network_spec *s, struct err *e);
/* Adds a clause to `text` if a subnet would hide a node from the network's containers. */
void control_subnets_warn(const struct store *view, const struct network_spec *s, struct buf *text);
