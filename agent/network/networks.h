/*
 * The networks of one host, inside: what agent/network/network*.c and agent/network/overlay*.c
 * share. Everything here belongs to the loop; what blocks is a net_op, which runs on the pool with
 * inputs of its own. Of the engine they know engine.h and engine_parts.h alone.
 */
#pragma once

#include <stdatomic.h>

#include "agent/engine/engine.h"
#include "agent/engine/engine_parts.h"
#include "agent/engine/engine_trace.h"
#include "agent/engine/job.h"
#include "agent/network/network.h"
#include "base/db/db.h"
#include "base/hash.h"
#include "base/id.h"
#include "base/limits/ids.h"
#include "base/limits/network.h"
#include "model/swarm/ipam.h"
#include "net/bridge/bridge.h"
#include "net/bridge/relay6to4.h"
#include "net/dns/dns_server.h"
#include "net/overlay/endpoint.h"
#include "net/overlay/overlay.h"
#include "net/kernel/probe.h"
#include "net/bridge/publish.h"
#include "net/firewall/watch.h"

#define NETWORK_GATEWAY \
	"shoal_gwbridge" /* connects containers that are in overlays with the outside */

#define OPTION_BRIDGE_NAME "com.docker.network.bridge.name"
#define OPTION_BRIDGE_DEFAULT "com.docker.network.bridge.default_bridge"
#define OPTION_ICC "com.docker.network.bridge.enable_icc"
#define OPTION_MASQUERADE "com.docker.network.bridge.enable_ip_masquerade"
#define OPTION_MTU "com.docker.network.driver.mtu"

struct networks;
struct net_sandbox;
struct prepare; /* network_container.c's own */

/* ---- Names (network_names.c) ---- */

/* A port with a name, for SRV. */
struct name_port {
	char *labels; /* "_http._tcp." */
	uint16_t port;
};

/* Somebody who has names in a network: an endpoint of this host, or a task anywhere. */
struct name_holder {
	LIST_OF(struct net_ip) ips;
	struct strs names; /* in lower case; they lead to `ips` */
	LIST_OF(struct name_port) ports;
	char *ptr;  /* the name to which `ips` lead */
	bool live;  /* its names are answered; otherwise they are known, but lead nowhere */
	bool early; /* the kernel has yet to hear of it, so its names lead nowhere for a moment */
	/* Answers in its place for the names that it has; or NULL. */
	const struct name_holder *frontend;
};
struct name_entry;
struct names {
	struct name_entry *entries;
};

/* Adds a name in lower case. network_name_add() drops duplicates. */
void name_holder_name(struct name_holder *h, const char *name);
void name_holder_port(struct name_holder *h, const struct port_config *p);
void name_holder_done(struct name_holder *h);
/* The holder stays the caller's and must not change while it is in. */
void network_name_add(struct names *n, struct name_holder *h);
void names_remove(struct names *n, struct name_holder *h);
void names_done(struct names *n);
/* Servers, search domains and options: of each the container's, else the daemon's. Borrowed. */
struct dns_config names_settings(const struct networks *nets, const struct container *c);
/* dns_lookup_fn; `arg` is the struct net_sandbox that asks. */
enum dns_outcome names_lookup(void *arg, const char *name, uint16_t type, const struct net_ip *ip,
			      struct dns_records *ret);

/* ---- Operations (network_op.c) ---- */

/*
 * Something that blocks, on one network. Operations of a network begin in the order of the
 * requests. One that is `alone` has the network for itself. Without `net` it waits for nothing.
 */
struct net_op {
	struct job job;
	struct networks *nets;
	struct engine_network_live *net;
	struct net_host host; /* as it was when the operation was started */
	bool alone;
	bool aside; /* it keeps its network from being freed, and has no place in its queue */
	void (*fill)(struct net_op *op); /* on the loop, right before; may be NULL */
	void (*run)(struct net_op *op);  /* on the pool; sets job.status and job.err */
	void (*end)(struct net_op *op);  /* on the loop; it owns the operation again */
	struct net_op *next;
};
void net_op_start(struct networks *nets, struct engine_network_live *net, struct net_op *op);
/*
 * The same for one that has all networks for itself. It begins when those under way have ended, and
 * whatever comes meanwhile waits for its end. Not while there is another (nets->first_op).
 */
void net_op_start_first(struct networks *nets, struct net_op *op);

/* ---- Networks ---- */

enum network_state { NETWORK_MAKING, NETWORK_READY, NETWORK_REMOVING };

/* What a network's options say. */
struct network_settings {
	char device[NET_IFNAME_MAX];
	bool icc;
	bool masquerade;
	unsigned mtu;                      /* bytes; 0: not given */
	struct net_lan lan;                /* of macvlan and ipvlan; `device` is the parent then */
	char iface_prefix[NET_IFNAME_MAX]; /* of interfaces in containers; "": eth */
	struct net_bridge_access access;
	struct net_ip
		binding; /* where ports are published that name no address; family 0: everywhere */
};

struct hostnet_subnet {
	struct addr_pool *pool;
	struct net_prefix gateway;
};

struct overlay_table;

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
	struct overlay_table *table;  /* of an overlay */
	struct balancer *balancer;    /* its table's */
	struct overlay_tell *telling; /* waits for its turn, and takes further changes */
	bool behind, keeping;         /* the stored table is not the latest; it is being written */
	size_t journal_len;           /* bytes; see overlay_keep.c */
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

struct networks {
	struct engine *engine;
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

/* networks.c */
void networks_idle(struct networks *nets); /* an operation has ended */

/* Stores this node's end of the tunnels for the next start. */
int networks_data_keep(struct networks *nets, struct err *e);

/* network_sweep.c: removes what an earlier daemon has left. Other operations wait for it. */
void network_sweep(struct networks *nets);
/* The ports that all containers publish now; free it. */
struct net_port *network_ports_copy(const struct networks *nets, size_t *ret_n);
/* All bridges, with copies of their strings in `texts`; free it. */
struct net_bridge *network_bridges_copy(struct networks *nets, struct strs *texts, size_t *ret_n);

/* network_rules.c: puts back firewall rules that others remove */
void network_rules_open(struct networks *nets);
void network_rules_close(struct networks *nets, uv_close_cb closed);
/* A bridge was made: other rules may block it. */
void network_rules_look(struct networks *nets);
/* nets->host has changed. */
void network_rules_renew(struct networks *nets);

/* network_warnings.c: looks for what `info` warns of. False: not now, ask again soon. */
bool network_look(struct networks *nets);

/* network_options.c */
int network_settings_read(const struct network_spec *spec, const char *id,
			  struct network_settings *ret, struct err *e);

/* hostnet.c: one network in memory */
struct engine_network_live *hostnet_new(struct networks *nets, const char *id, const char *name,
					const char *driver, const char *scope);
/* Pools, gateways and settings from pub.spec and pub.ipam. */
int hostnet_configure(struct engine_network_live *net, struct err *e);
/* The same for one subnet of pub.ipam. */
int hostnet_pool_add(struct engine_network_live *net, struct ipam_pool *config, struct err *e);
struct engine_network_live *hostnet_find(const struct networks *nets, const char *id);
struct engine_network_live *hostnet_by_name(const struct networks *nets, const char *name);
/* By id, name, or a prefix of the id, as engine_network_find(). */
int hostnet_resolve(const struct networks *nets, const char *ref, struct engine_network_live **ret,
		    struct err *e);
/* Out of the table; freed once its operations have ended. */
void hostnet_drop(struct engine_network_live *net);
void hostnet_free(struct engine_network_live *net);
bool hostnet_is(const struct engine_network_live *net, const char *driver);
/* Whether this host gives out its addresses: bridge, macvlan and ipvlan (network_local.h). */
bool hostnet_is_local(const struct engine_network_live *net);
/* Whether such a one has its subnets and settings by now. */
bool hostnet_has_pools(const struct engine_network_live *net);
/* Whether one of them is of IPv4 (0) or IPv6 (1). */
bool hostnet_has_family(const struct engine_network_live *net, int at);
/* The one that holds this address, or NULL. */
const struct hostnet_subnet *hostnet_subnet_of(const struct engine_network_live *net,
					       const struct net_ip *ip);
/* False: the address is taken already, or in none of them. */
bool hostnet_address_take(struct engine_network_live *net, const struct net_ip *ip);
/* Takes a free one, from the first subnet of that family that has any. */
bool hostnet_address_next(struct engine_network_live *net, int at, struct net_ip *ret);
void hostnet_pools_free(struct engine_network_live *net);
void hostnet_bridge(const struct engine_network_live *net, struct net_bridge *ret);
/* Makes its devices if they do not exist. Operations that are started after it find them. */
void hostnet_raise(struct engine_network_live *net);
/* Brings a bridge that exists to its settings, which have changed. */
void hostnet_raise_again(struct engine_network_live *net);
void network_tell(struct engine_network_live *net, const char *action, const char *container);

/* network_create.c */
/* Asks again for the removal that waits, if one does. */
void network_removal_resume(struct engine_network_live *net);
/*
 * Calls `cb` once the gateway bridge exists, or with the reason why it cannot be made. If it exists
 * already, true is returned and `cb` is not called.
 */
typedef void network_gateway_cb(void *arg, int status, const struct err *e);
bool network_gateway_want(struct networks *nets, network_gateway_cb *cb, void *arg);
/*
 * Gives the gateway bridge its IPv6 subnet; true if that is new. It is not stored: the bridge has
 * it, and the host forwards IPv6, only once a container needs it.
 */
bool network_gateway_add_ip6(struct engine_network_live *net);
/* Whether this endpoint on the gateway bridge is to have IPv6. If so, the bridge gets it. */
bool network_gateway_offer_ip6(const struct net_ep *ep);

/* network_store.c */
int network_store_open(struct networks *nets, struct err *e);
int network_store_put(struct engine_network_live *net, struct err *e);
void network_store_delete(struct engine_network_live *net);
int network_store_put_endpoint(const struct net_ep *ep, struct err *e);
void network_store_delete_endpoint(struct networks *nets, const char *id);
int network_store_load(struct networks *nets, struct err *e);
/* A setting by its key. `ret` gets "" if there is none. */
int network_store_set(struct networks *nets, const char *key, const char *value, struct err *e);
int network_store_get(struct networks *nets, const char *key, struct buf *ret, struct err *e);

/* network_sandbox.c */
struct net_sandbox *sandbox_find(const struct networks *nets, const char *container);
struct net_sandbox *sandbox_get(struct networks *nets, const char *container);
/* The new endpoint has no names, addresses or row: the caller adds them. */
struct net_ep *sandbox_add(struct net_sandbox *sandbox, struct engine_network_live *net,
			   const char *id);
/* Gives back names, addresses and row. Its devices are gone or were never made. */
void ep_release(struct net_ep *ep);
/* Frees memory alone: rows and devices stay. */
void sandbox_free(struct net_sandbox *sandbox);
/* network_container.c: removes the devices of a container that has ended. Nobody waits for it. */
void sandbox_abandon(struct net_sandbox *sandbox);
/*
 * Networks that did not exist when the container was made get their ids now. -ENOENT: one still
 * does not exist.
 */
int network_container_find(struct networks *nets, struct container *c, struct err *e);
/* Reserves the endpoints and addresses that the container lacks: all of them, or none. */
int sandbox_reserve(struct networks *nets, const struct container *c, struct net_sandbox **ret,
		    struct err *e);
/*
 * network_follow.c: gives a task's container that has no default route an endpoint on the gateway
 * bridge, soon and until its end. May be called at any time, and again.
 */
void sandbox_gateway_want(struct net_sandbox *sandbox);
bool container_needs_gateway(const struct networks *nets, const struct container *c);
/* Writes into the container's settings what it has, or (NULL) that it has nothing any more. */
void sandbox_show(const struct net_sandbox *sandbox, struct container *c);
void sandbox_names_add(struct net_sandbox *sandbox, const struct container *c);
void sandbox_names_remove(struct net_sandbox *sandbox);
/* The key of c->networks that leads to this network, NULL: none. */
struct endpoint_settings *settings_of(const struct container *c, const char *network);

/* network_ports.c: ports of the host that lead to a container */
/* Reads "80/tcp" or "80" into to_port and protocol. */
int ports_key_read(const char *key, struct net_port *ret, struct err *e);
/*
 * Judges the ports that were asked for, as far as that is possible before a start. -EINVAL,
 * -ENOSYS.
 */
int network_ports_check(const struct container *c, struct err *e);
/*
 * Reserves the ports. If it runs already or has run (c->ports), they are the same as before.
 * -EADDRINUSE.
 */
int sandbox_ports_hold(struct net_sandbox *sandbox, const struct container *c, struct err *e);
/* The container that holds a port which is in the way of this one, or NULL. */
const struct container *network_port_holder(const struct networks *nets, const struct net_port *p);
/* As network_reply() after sandbox_reserve() has failed. Of a port in use it says who has it. */
void network_ports_refuse(struct networks *nets, const char *container, engine_done done, void *arg,
			  const struct err *e);
/* Gives the ports back. No rule leads to them any more. */
void sandbox_ports_drop(struct net_sandbox *sandbox);
/* Writes them into c->ports, or (NULL) that there are none. */
void sandbox_ports_show(const struct net_sandbox *sandbox, struct container *c);
/*
 * A copy for the pool, with the container's address filled in; free it. `ret_device` gets the
 * device by which the container is reached, NET_IFNAME_MAX bytes. NULL: there are none.
 */
struct net_port *sandbox_ports_copy(const struct net_sandbox *sandbox, size_t *ret_n,
				    char *ret_device);
/* With those that are relayed, which lead to an address of the other family. */
struct net_port *sandbox_ports_all(const struct net_sandbox *sandbox, size_t *ret_n,
				   char *ret_device);

/* network_files.c: the container's three files, written on the pool */
struct network_files;
/* Whether they can be made from what the container asks for. -EINVAL, in the user's terms. */
int network_files_check(const struct container *c, struct err *e);
struct network_files *network_files_new(struct networks *nets, const struct container *c,
					const struct net_sandbox *sandbox);
int network_files_write(const struct network_files *f, struct err *e);
/* For a container that runs: its own and its links' lines in hosts, and resolv.conf if `resolv`. */
int network_files_update(const struct network_files *f, bool resolv, struct err *e);
void network_files_free(struct network_files *f);
/* What --dns and similar options say about the embedded server. */
struct network_dns {
	struct dns_upstream upstreams[LIMIT_DNS_UPSTREAMS];
	size_t n;
	bool keep_single;
};
/* Reads the host's file. Blocks. */
int network_dns_read(const struct strs *servers, const struct strs *options,
		     struct network_dns *ret, struct err *e);
/* "name:address"; `ret_name` is within `text`. -EINVAL with the sentence. */
int extra_host_parse(const char *text, struct net_ip *ret_ip, bool *ret_gateway,
		     size_t *ret_name_len, struct err *e);

/* Answers from the loop, not from within the call. `e` is copied. */
void network_reply(struct networks *nets, engine_done done, void *arg, int status,
		   const struct err *e);

/* overlay_table.c */
struct net_peers {
	struct net_peer *v;
	size_t n;
};
/* What the kernel must be told of a change. */
struct overlay_delta {
	bool whole; /* the whole table, whatever is in `add` and `del` */
	struct net_peers add, del;
	LIST_OF(struct net_ip) gone; /* addresses that nobody has any more, on any node */
	uint64_t version;            /* the table's version after it */
};
void overlay_delta_done(struct overlay_delta *d);
struct overlay_table *overlay_table_new(struct engine_network_live *net);
void overlay_table_free(struct overlay_table *t);
/* Adds what the managers sent. -ESTALE as engine_overlay_peers(). */
int overlay_table_lay(struct overlay_table *t, const struct session_peers *m,
		      struct overlay_delta *ret);
/* Adds where an entry is, for the kernel. Nothing for one on this node or without a tunnel. */
void overlay_table_places(const struct overlay_table *t, const struct session_peer *s,
			  struct net_peers *ret);
/* All except this node's own; free ret->v. False: nothing is known. */
bool overlay_table_peers(const struct overlay_table *t, struct net_peers *ret);
/* The kernel has taken it, or (!ok) could not: then it is not known what the kernel has. */
void overlay_table_applied(struct overlay_table *t, uint64_t version, bool ok);
uint64_t overlay_table_version(const struct overlay_table *t);
uint64_t overlay_table_done_version(const struct overlay_table *t);

/* Whether it is complete, and no older than what the kernel has; and saying that it may be. */
bool overlay_table_is_sure(const struct overlay_table *t);
void overlay_table_mark_stale(struct overlay_table *t);
/* The entry of a task, service or node, or NULL; and all of them. */
const struct session_peer *overlay_table_find(const struct overlay_table *t, const char *id);
void overlay_table_each(const struct overlay_table *t,
			void (*fn)(void *arg, const struct session_peer *p), void *arg);

/* Appends the whole table (session_peers) in binary form. 0 or -EMSGSIZE. */
int overlay_table_write(const struct overlay_table *t, struct buf *ret);
/* Returns the version of the table's contents. It stays when the table becomes stale. */
uint64_t overlay_table_last_version(const struct overlay_table *t);

/* overlay_receive.c */
/* Applies or defers an update. Returns -ESTALE as engine_overlay_peers() does. */
int overlay_receive(struct engine_network_live *net, const struct session_peers *m);
void overlay_deferred_drop(struct engine_network_live *net);

/* overlay_keep.c */
/* Journals an update that was just applied, and schedules a write of the table. */
void overlay_keep_update(struct engine_network_live *net, const struct session_peers *m);
void overlay_keep_all(struct networks *nets);
void overlay_keep_drop(struct engine_network_live *net);
/* Blocks, so only at the start. */
void overlay_keep_load(struct engine_network_live *net);

/* overlay_sync.c */
/* Tells the kernel of a change of the table, whose lists it takes. */
void overlay_tell(struct engine_network_live *net, struct overlay_delta *d);
/* The same for what has changed in its balancer alone. */
void overlay_sync(struct engine_network_live *net);

/* overlay.c */
/* Overlays, the routing mesh's among them: by id, and one after the other from NULL on. */
struct engine_network_live *overlay_find(const struct networks *nets, const char *id);
struct engine_network_live *overlay_next(const struct networks *nets,
					 struct engine_network_live *net);
bool overlay_is_here(const struct networks *nets, const struct session_peer *task);
/* Whether a tunnel can lead from here to that entry's node. */
bool overlay_is_in_reach(const struct networks *nets, const struct session_peer *p);
/*
 * An endpoint was removed. After the last one, a network that the managers no longer name is
 * removed.
 */
void overlay_settle(struct engine_network_live *net);
struct net_op *overlay_raise_op(struct engine_network_live *net);
