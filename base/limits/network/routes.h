/*
 * Limits of the routes that a node reports to the managers.
 */
#pragma once

#define LIMIT_NODE_ROUTES                                                      \
	256 /* subnets of each address family; more are merged into wider ones \
	     */
#define LIMIT_ROUTE_BITS_MIN                                                \
	8 /* prefix length; wider routes, as of VPNs, act as default routes \
	   */
