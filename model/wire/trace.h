/*
 * What `shoal network trace` asks for and is told: each way by which a node reaches something, hop
 * by hop. The engine and the API write it, the command reads it. Notes travel between nodes.
 */
#pragma once

#include "base/addr.h"
#include "model/swarm/service.h"

#define TRACE_NAME_MAX 256 /* bytes of a target, NUL included */

struct trace_target {
	char name[TRACE_NAME_MAX]; /* of a service, or `ip` as text */
	struct net_ip ip;          /* family 0: it is a service */
	uint16_t port;             /* 0: none was named */
	enum port_protocol protocol;
};
/* Reads SERVICE|ADDRESS[:PORT[/PROTOCOL]]; before a port, IPv6 stands in brackets. -EINVAL. */
int trace_target_parse(const char *text, struct trace_target *ret, struct err *e);

enum trace_state { TRACE_OK, TRACE_NOTE, TRACE_FAILED };
extern const char *const trace_state_names[TRACE_FAILED + 1];

struct trace_hop {
	char *kind;
	enum trace_state state;
	char *text;
	char *advice; /* NULL: there is nothing to do */
	struct table_rest *rest;
};
extern const struct table trace_hop_table;

struct trace_way {
	char *title;
	char *node; /* the id of another node, whose side of the way before it this is; or NULL */
	bool answered; /* a probe came to its end and back */
	LIST_OF(struct trace_hop) hops;
};
extern const struct table trace_way_table;

enum trace_verdict { TRACE_UNKNOWN, TRACE_REACHABLE, TRACE_PARTLY, TRACE_UNREACHABLE };

struct trace_report {
	char *service; /* its id; NULL: the target belongs to none that is known */
	enum trace_verdict verdict;
	LIST_OF(struct trace_way) ways;
};
extern const struct table trace_report_table;

/*
 * A question to another node about its side of a way, or the answer. Managers pass it from session
 * to session, and it may be lost. An answer repeats `number`, `network`, `client` and `tasks`.
 */
struct trace_note {
	uint64_t number;
	bool answers;
	char *to;
	char *from;        /* set by the sender's manager, */
	bool from_manager; /* as this is */
	char *network;     /* an overlay's id, or SESSION_MESH */
	char *client; /* the asker's entry in that table: a container, or in the mesh the node */
	struct strs tasks; /* entries of the asked node; in the mesh one stands for its service's */
	bool ipv6;
	uint32_t protocol;              /* enum port_protocol */
	uint32_t port;                  /* in the mesh the published one; 0: none */
	LIST_OF(struct trace_hop) hops; /* of an answer */
	struct table_rest *rest;
};
extern const struct table trace_note_table;

/* Adds a hop, and what to do about the last one. */
__attribute__((format(printf, 4, 5))) void trace_finding_add(struct trace_way *w, const char *kind,
							     enum trace_state state,
							     const char *fmt, ...);
__attribute__((format(printf, 2, 3))) void trace_advise(struct trace_way *w, const char *fmt, ...);

enum trace_verdict trace_evaluate(const struct trace_report *r);
