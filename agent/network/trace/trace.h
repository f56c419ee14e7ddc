/*
 * A trace (agent/engine/engine_trace.h), inside. Each way to the target is a *path*: on the loop it
 * gets a copy of what the tables say, and then a thread of its own looks at the kernel and probes.
 * Meanwhile the nodes of its ends are asked for their *sides*, which they look at in the same way.
 */
#pragma once

#include "agent/engine/engine_trace.h"
#include "agent/engine/thread_job.h"
#include "agent/network/overlay/balancer.h"
#include "agent/network/overlay/overlay_table.h"

#define TRACE_REWRITE "restart shoald on this node, which writes all of it again; containers run on"
#define TRACE_MORE_FLOWS "raise the sysctl net.netfilter.nf_conntrack_max"

enum path_kind {
	PATH_OVERLAY, /* from a container, to a virtual address or straight to tasks */
	PATH_MESH,    /* to a port of the routing mesh on this node */
	PATH_PORT,    /* to a port that one container of this node publishes */
	PATH_DIRECT,  /* to a container on a bridge, or to the mesh's port on another node */
};

/* A task or container. In the mesh, one stands for all tasks of another node. */
struct path_end {
	char *name;
	char *node;           /* what that is called; NULL: it is this one */
	struct net_ip tunnel; /* of another node */
	bool leads;           /* it is the first of another node, so the tunnel is tried with it */
	struct net_ip ip;
	uint16_t port;
	int netns;     /* of one on this node; else -1 */
	bool answered; /* its program has answered the probe */
	/* Of one on another node. These are the loop's. */
	char *task, *node_id;
	uint64_t question;     /* whose answer has not come; 0: none */
	struct trace_way side; /* of one that leads */
};

struct path {
	struct thread_job job;
	struct trace *trace; /* the loop's */
	struct trace_way way;
	enum path_kind kind;
	struct net_host host;
	struct net_ip data_ip;
	char overlay[ID_HOST_LEN + 1]; /* "": it leads through none */
	char device[NET_IFNAME_MAX];   /* to which the host forwards clients from outside */
	uint64_t version;              /* of the overlay's table, as the kernel had it */
	bool encrypted;
	unsigned mtu;
	int from; /* the namespace that probes are sent from; -1: there is none */
	uint8_t family;
	struct net_ip frontend;       /* what clients dial; family 0: the ends themselves */
	struct net_service_port port; /* `published` is the front's; 0: none is known */
	char *refusal;                /* another program has that port */
	bool shut;                    /* the front does not lead to the ends, and is not probed */
	bool relayed;                /* by the daemon, which takes any client; the end is of IPv4 */
	struct net_service *service; /* as the kernel is to have it; NULL: nothing is balanced */
	bool levelled;               /* its shares follow the load, so they cannot be compared */
	struct net_peers peers;      /* that the tunnel has to know */
	LIST_OF(struct path_end) ends;
	char *client;       /* the table's entry to which answers go; NULL: there is none */
	bool asked;         /* it is this node's side of another's path, */
	bool discreet;      /* and that is a worker */
	struct net_ip pair; /* of such a side in the mesh */
};

struct trace {
	struct networks *nets;
	struct engine_trace request;
	struct trace_report report;
	LIST_OF(struct path *) paths;
	size_t left_out; /* paths beyond LIMIT_TRACE_WAYS */
	size_t running;
	struct trace_note *question; /* that it answers; NULL: it is this node's own */
	size_t awaited;              /* answers of other nodes */
	uv_timer_t patience;
	struct trace *next; /* among those that wait for such */
};

/* trace.c: a path that begins in the host's namespace. NULL: there are enough of them. */
struct path *path_new(struct trace *t, enum path_kind kind);
/* Runs its paths. It is reported and freed once they have ended and nothing else holds it. */
void trace_start(struct trace *t);
void trace_hold(struct trace *t);
void trace_release(struct trace *t);

/* trace_remote.c: asks other nodes, and adds what they have said to the report */
void trace_request(struct trace *t);
void path_sides_report(struct path *p);
int trace_note_send(struct networks *nets, const struct trace_note *n);

/* trace_side.c: answers another node, and takes out what a worker is not to know */
void trace_side_answer(struct networks *nets, const struct trace_note *q);
void path_withhold(struct path *p);

/* trace_find.c: adds the paths that lead to the target */
void trace_find(struct trace *t);
void path_through(struct path *p, const struct engine_network_live *net);

/* trace_ends.c: adds a path's ends, and says which tasks take no traffic */
void path_add_service(struct path *p, struct engine_network_live *net, const struct balanced *s);
void path_add_task(struct path *p, struct engine_network_live *net,
		   const struct session_peer *task);
void path_add_sandbox(struct path *p, const struct net_sandbox *sandbox, const struct net_ip *ip);
/* In an encrypted overlay: whether there are a cipher and keys for that node. */
void path_cipher_say(struct path *p, const char *node, const char *name);
/* NULL: the container does not run. */
const struct container *trace_container(const struct net_sandbox *sandbox);

/* On the path's thread: trace_look.c, trace_probe.c and trace_program.c */
void path_look(struct path *p);
void path_look_asked(struct path *p);
void path_probe(struct path *p);
/* Says what a probe's result means for the end's program. True: it is taken to be served. */
bool path_program(struct path *p, const struct path_end *end, int result);
/* Says what its sockets alone tell. */
void path_listener(struct path *p, const struct path_end *end);
