/*
 * Spreading connections over a service's tasks, by nftables: what virtual addresses (vip.h) and the
 * routing mesh (mesh.h) have in common. Services are elements of maps, so a new connection costs
 * three lookups whatever their number, and later packets none. The kernel's connection tracking
 * keeps a connection with its task. Called by the agent, which remembers what the kernel was told.
 */
#pragma once

#include "base/table/table.h"
#include "net/bridge/publish.h"

/* Where a connection can be sent: a task, or a node that has some. */
struct net_backend {
	struct net_ip ip;
	uint64_t key;    /* the same on every node, so that all send one source to the same end */
	uint32_t weight; /* at least 1 */
	bool here;       /* on this node */
};

struct net_backends {
	struct net_backend *v;
	size_t n;
};

struct net_service_port {
	enum net_port_protocol protocol;
	uint16_t published, target;
	bool closed; /* another program has it here; other nodes still reach this node's tasks */
};

/* A task that has a target of its own for one of its service's ports. */
struct net_kept_target {
	struct net_ip task;
	struct net_service_port port;
};

/* A service in one address family. */
struct net_service {
	uint8_t family;
	/* Unique in its table. Below LIMIT_BALANCE_TURNS it takes ends in turn, else by chance. */
	uint32_t number;
	bool by_source;
	struct net_backends tasks;
	struct net_ip vip; /* family 0: it is the mesh's, and has the rest */
	struct net_backends nodes;
	LIST_OF(struct net_service_port) ports;
	LIST_OF(struct net_kept_target) kept;
	LIST_OF(struct net_prefix) on; /* the host's addresses that answer, none overlapping */
	bool translate;
};
void net_service_free(struct net_service *s);

struct net_services {
	struct net_service **v;
	size_t n;
};

/* The services that have changed, as the kernel has them and as it is to have them. */
struct net_change {
	bool whole; /* `is` are all, and nothing is known of what the kernel has */
	struct net_services was, is;
};

/*
 * The end of each share of the connections, as indexes into `ends`; free it. By source, a change of
 * the ends moves only the shares that have to move. Pure.
 */
uint32_t *net_shares(const struct net_backends *ends, bool by_source, size_t *ret_n);

/* How many connections an end has. */
struct net_load {
	uint32_t service; /* its number */
	struct net_ip ip;
	uint32_t connections;
};

struct net_loads {
	struct net_load *v;
	size_t n;
};

/*
 * Goes through the connections of these services in a namespace, and counts those of each end. UDP
 * flows and unanswered attempts that lead to no end are forgotten, so that their next packet finds
 * a task.
 */
int net_balance_survey(int netns_fd, const struct net_services *services, struct net_loads *ret,
		       struct err *e);
