/*
 * The data that the modules of agent/network share.
 */
#pragma once

#include <stdatomic.h>

#include "agent/engine/engine.h"
#include "agent/engine/engine_parts.h"
#include "agent/engine/engine_trace.h"
#include "agent/network/state/network_names.h"
#include "agent/network/state/network_options.h"
#include "base/db/db.h"
#include "base/hash.h"
#include "base/id.h"
#include "base/limits/ids.h"
#include "base/limits/network.h"
#include "model/swarm/ipam.h"
#include "net/bridge/bridge.h"
#include "net/bridge/publish.h"
#include "net/bridge/relay6to4.h"
#include "net/dns/dns_server.h"
#include "net/firewall/watch.h"
#include "net/kernel/probe.h"
#include "net/overlay/endpoint.h"
#include "net/overlay/overlay.h"

#define NETWORK_GATEWAY \
	"shoal_gwbridge" /* connects containers that are in overlays with the outside */

struct networks;
struct net_sandbox;
struct prepare; /* network_container.c's own */

enum network_state { NETWORK_MAKING, NETWORK_READY, NETWORK_REMOVING };

struct hostnet_subnet {
	struct addr_pool *pool;
	struct net_prefix gateway;
};

struct net_op;
struct overlay_table;

/* The parts of an overlay's life cycle that the overlay module implements. */
struct overlay_ops {
	/* Returns an operation that creates the overlay's devices. The caller starts it. */
	struct net_op *(*raise_op)(struct engine_network_live *net);
	void (*table_free)(struct overlay_table *t);
};

struct overlay_updates {
	struct session_peers *v;
	size_t n;
};

struct engine_network_live {
	struct engine_network pub;
	struct networks *nets;
	enum network_state state;
	struct network_settings settings;
	bool predefined; /* users can neither make nor remove it */
	bool dns;        /* names are served in it */
	bool up;         /* its devices have been made */
	bool raising;    /* an operation that makes them is under way */
	bool dropped;    /* out of the table, and freed after its last operation */
	struct err up_err;
	unsigned mtu_max; /* bytes that the uplink left an overlay when it was made; 0: not known */
	LIST_OF(struct hostnet_subnet) subnets; /* none where the managers choose addresses */
	struct net_prefix gateway[2]; /* of the first of these with IPv4, IPv6; family 0: none */
	size_t endpoints;
	size_t leaving;          /* those of them that are being removed */
	struct removal *removal; /* waits until those that containers have left are among them */
	struct names names;
	const struct overlay_ops *ops; /* set together with `table` */
	struct overlay_table *table;   /* of an overlay */
	struct balancer *balancer;     /* its table's */
	struct overlay_tell *telling;  /* waits for its turn, and takes further changes */
	bool behind, keeping;          /* the stored table is not the latest; it is being written */
	size_t journal_len;            /* bytes; see overlay_keep.c */
	struct overlay_updates deferred; /* see overlay_receive.c */
	uint64_t deferred_until_ms;
	bool changed;           /* its table has changed since it was written to disk */
	bool told;              /* the managers have named this overlay since the start */
	uint64_t heard_version; /* of the managers' table, for a network that needs none */
	struct net_op *first, *last;
	unsigned running, aside;
	bool running_alone;
	UT_hash_handle hh;
};

/* A container's endpoint in one network. */
struct net_ep {
	char id[ID_HOST_LEN + 1];
	struct net_sandbox *sandbox;
	struct engine_network_live *net;
	int64_t index;               /* its place among those of the container */
	char ifname[NET_IFNAME_MAX]; /* in the container: ethN, unless the user chose one */
	bool made;      /* this daemon has brought its devices and routes to what is said here */
	bool announced; /* the event of its connection was sent */
	bool hidden;    /* on the gateway bridge: inspect does not show it */
	bool gateway;   /* the default route goes here */
	struct net_prefix ip[2]; /* IPv4, IPv6; family 0: none */
	struct net_mac mac;      /* zero: derived from its address */
	bool named;              /* `holder` is in the network's names */
	struct name_holder holder;
};

/* A port of the host that leads to a container. */
struct net_published {
	struct net_port port;
	int fd;                          /* the socket that reserves it, or -1 */
	struct net_relay6to4 *relay6to4; /* NULL: the kernel passes its packets on */
};

/* A container that has endpoints or waits for them. */
struct net_sandbox {
	char id[ID_HOST_LEN + 1];
	struct networks *nets;
	LIST_OF(struct net_ep *) eps; /* by their index */
	int netns; /* the container's namespace, from its connection to its end; else -1 */
	bool gateway_wanted; /* see sandbox_gateway_want() */
	uint64_t awaited_ms,
		look_ms;      /* loop times of mesh_await.c: its begin, its next look or 0 */
	struct strmap links;  /* by alias, in lower case: the name that DNS looks up instead */
	struct strs linked;   /* names of the containers that its hosts file leads to */
	struct strs unlinked; /* aliases of removed links that its hosts file still has */
	struct dns_sandbox *dns;
	LIST_OF(struct net_published) ports;
	struct net_port refused; /* the port that was in use at the last try; host_port 0: none */
	bool ports_held;         /* `ports` are complete */
	bool leaving;            /* its devices are being taken away: see sandbox_abandon() */
	UT_hash_handle hh;
};

struct network_waiter;

/* network_rules.c's own */
struct rules_keep {
	struct net_watch watch;
	uv_poll_t poll;
	uv_timer_t pause;          /* the pause between two looks */
	struct net_rules_seen due; /* what is to be put back */
	bool check;                /* the table is to be looked at */
	bool outdated;             /* it is to be made again, though nobody has touched it */
	bool passing;              /* iptables' rules are being put back */
	bool failing;              /* that fails, and the log says so */
	uint64_t told_ms;          /* loop time of the last line about it; 0: none */
};

/* network_warnings.c's own */
struct network_warnings {
	struct net_features features;
	bool probed; /* `features` are known */
	struct strs blocks;
	struct net_prefix *routes; /* the host's, at the last look */
	size_t n_routes;
	bool looking;
	uint64_t looked_ms; /* loop time; 0: never */
};

/* trace*.c's own */
struct tracing {
	unsigned own, sides;  /* under way: for this node, and for others */
	struct trace *asking; /* those that wait for other nodes */
	uint64_t last_question;
	engine_trace_send send;
	void *arg;
};

/* Callbacks through which the modules notify the top level, which they must not call directly. */
struct networks_hooks {
	/* `busy` has decreased, so a pending shutdown may be able to proceed. */
	void (*idle)(struct networks *nets);
	/* A bridge or tunnel was set up, and other programs' firewall rules may block it. */
	void (*rules_look)(struct networks *nets);
	/* `host` has changed, so the nftables rules must be rewritten. */
	void (*rules_renew)(struct networks *nets);
};

struct networks {
	struct engine *engine;
	const struct networks_hooks *hooks;
	uv_loop_t *loop;
	struct db *db;
	char *db_path;
	bool checkpointing;
	char tag[NET_TAG_MAX + 1];
	char *netns_dir;
	struct net_host host;
	struct net_ip data_ip; /* this node's address for overlays; family 0: not known yet */
	char node[ID_CLUSTER_LEN + 1]; /* this node's id in its swarm */
	struct mesh *mesh;
	uv_timer_t tick; /* balancer_tick.c's */
	struct dns_server *dns;
	struct net_relay6to4_set *relay6to4_set;
	uv_poll_t relay6to4; /* of these */
	struct engine_network_live *nets;
	struct net_sandbox *sandboxes;
	atomic_bool passes; /* the host's iptables were told of Shoal's bridges */
	size_t leaving;     /* those of them that are being removed */
	struct prepare *
		waiters; /* containers that wait until one of these is gone, or for its addresses */
	struct network_waiter *gateway_waiters;
	struct leases *leases; /* network_leases.c's own, as is the timer */
	uv_timer_t lease_timer;
	struct encryption *encryption;
	struct tracing tracing;
	bool had_members; /* network_members.c: the rules have named a container since the start */
	struct rules_keep rules;
	struct network_warnings warnings;
	struct net_op *first_op; /* runs alone or waits to do so, or NULL */
	unsigned flying;         /* operations on the pool */
	struct net_op *held, **held_end;
	char *tables_dir; /* the folder of overlays' tables */
	uv_timer_t keep, defer;
	bool kept_last;
	void (*applied)(void *arg, const char *id); /* see engine_overlay_watch() */
	void *applied_arg;
	unsigned handles;  /* timers and polls that are not closed */
	uv_timer_t settle; /* fires in the loop's first turn */
	unsigned busy;     /* operations under way */
	bool closing;
	void (*closed)(void *arg);
	void *closed_arg;
};

#define FAMILY_AT(family) ((family) == AF_INET6 ? 1 : 0)
