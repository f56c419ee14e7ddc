/*
 * Reads the published ports from the kernel's rules, so that no daemon needs to run.
 */
#pragma once

#include "net/firewall/blocked_ports.h"

/* Appends the ports of containers and of the routing mesh in the calling thread's namespace. */
int net_published_ports_read(const struct net_host *h, struct net_host_ports *ret, struct err *e);
