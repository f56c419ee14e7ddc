/*
 * What the files of the dispatcher share. Included by manager/session/dispatcher*.c alone.
 */
#pragma once

#include <uthash.h>

#include "manager/session/dispatcher.h"
#include "manager/session/draining.h"
#include "manager/session/hosts.h"
#include "manager/session/liveness.h"
#include "manager/netmap/netmap.h"
#include "manager/session/stall.h"

/* A string in a set. */
struct name {
	UT_hash_handle hh;
	char text[];
};
void names_add(struct name **set, const char *text);
void names_clear(struct name **set);

/* A network of which the agent has the table up to `version`. */
struct session_net {
	char id[ID_CLUSTER_LEN + 1];
	uint64_t version;
	uint64_t applied; /* what it has confirmed to be in its kernel */
	UT_hash_handle hh;
};

/* dispatcher_lease.c's own, but for `due` */
struct session_leases {
	bool due; /* the agent is to be told of its leases */
	bool too_early;
	uint64_t asked, answered; /* sequences of its wishes */
	struct manager_call *call;
};

/* dispatcher_trace.c's own */
struct session_traces {
	uint64_t until_ms;
	unsigned notes[2]; /* questions and answers that count until then */
};

struct session {
	struct dispatcher *dispatcher;
	struct stream *stream;
	char node[ID_CLUSTER_LEN + 1];
	uint64_t serial;   /* never that of another session */
	bool opened;       /* the agent has said who it is */
	bool complete_due; /* its next assignments are a complete set */
	uint64_t version;  /* of the store, up to which it has its assignments */
	uint64_t last_beat_ms;
	uint64_t silent_from_ms; /* since when its host is listened to closely; 0: it answers */
	bool seeks;              /* see struct session_open */
	bool balances;           /* its agent has FEATURE_NETWORKING */
	uint64_t last_tables_ms; /* when network tables were sent; 0: never */
	bool keeps_up;           /* it has confirmed all of them */
	bool digests_due;        /* of its tables */
	bool welcome_due;        /* something of what it was told first has changed */
	struct name *dirty;      /* tasks that have changed */
	bool templates_due;      /* they are sent with their templates, which have new pins */
	bool measure_due;        /* what is to be measured there may have changed */
	bool measures;           /* it was asked for something */
	struct name *secrets;    /* and configs, to be sent once the stream takes them */
	uint64_t keys_epoch;     /* of the keys that it has; 0: none */
	uint64_t keys_confirmed; /* the epoch in its last description */
	bool keys_due;           /* it is to get all of them again */
	struct name *keys_dirty; /* nodes whose ends of encrypted tunnels have changed */
	struct session_net *nets;
	struct control_request *seen; /* what it says of itself, until the leader has it */
	struct manager_call *seen_call;
	char *cert_csr; /* the request for a certificate that is worked on */
	struct manager_call *cert_call;
	struct session_leases leases;
	struct session_traces traces;
	bool left; /* it has said that it leaves: nothing else of it counts */
	struct manager_call *leave_call;
	unsigned reports; /* batches of statuses on their way to the leader */
	bool paused;
	bool queued; /* in the dispatcher's queue of sessions to flush */
	struct session *queue_next;
	UT_hash_handle hh;
};

struct dispatcher {
	struct manager *manager;
	struct store_watch watch;
	struct netmap *netmap;
	uint64_t netmap_seen; /* its changes that sessions were queued for */
	struct liveness *liveness;
	struct draining *draining;
	struct session *sessions; /* by node: one each */
	struct session *queue, **queue_end;
	struct world_timer flush, check;
	uint64_t flush_at_ms;       /* when `flush` fires; 0: it does not run */
	uint64_t untouched_from_ms; /* since when there is no leader; 0: there is one */
	uint64_t last_digest_ms;
	struct stall_watch stall;
	uint64_t last_serial;
	struct hosts *hosts; /* asked whether they are there (dispatcher_hosts.c) */
	unsigned looks;      /* at them */
	bool alert;          /* a session's host is silent: all are looked at each time */
	size_t turn_bytes;   /* of tables, queued in this turn of the loop */
	struct loads *loads; /* what agents have measured, for the leader (dispatcher_measure.c) */
	struct report *reports; /* on their way; see dispatcher_report.c */
};

/* Sends one message; a peer that does not take it is closed. */
void session_send(struct session *s, enum session_frame type, const struct table *t,
		  const void *message);
/* The agent asks for a new certificate (dispatcher_cert.c). */
void session_cert_requested(struct session *s, const struct session_cert_request *r);
void session_cert_clear(struct session *s);
/* The agent confirms a table, for which tasks may wait (dispatcher_applied.c). */
void session_applied(struct session *s, const struct frame_view *f);
void dispatcher_draining_init(struct dispatcher *d);
/* Single containers in overlays (dispatcher_lease.c). */
void session_leases_read(struct session *s, const struct frame_view *f);
void session_lease_changed(struct dispatcher *d, const struct lease *l);
/* If they are due, and the agent has been sent their networks' tables. */
void session_leases_send(struct session *s);
/* A note of a trace, from an agent or from another manager (dispatcher_trace.c). */
void session_trace_read(struct session *s, const struct frame_view *f);
void dispatcher_trace_noted(struct dispatcher *d, bool from_leader, const struct frame_view *f);
/* Whose host is silent, looked for at each check (dispatcher_hosts.c). */
void dispatcher_hosts_init(struct dispatcher *d);
void dispatcher_hosts_look(struct dispatcher *d);
/* Its agent is gone; its host may be as well. */
void session_host_request(struct session *s);
/* The agent leaves the swarm; it is told once that is stored (dispatcher_leave.c). */
void session_leaves(struct session *s);
void session_leave_clear(struct session *s);
/*
 * What it says of itself goes to the leader: at once, again where that failed, and no more
 * (dispatcher_report.c).
 */
void session_seen(struct session *s, const struct session_open *open);
void session_seen_send(struct session *s);
void session_seen_drop(struct session *s);
/* A new leader is asked for the numbers that one of an older version did not give to nodes. */
void sessions_number(struct dispatcher *d);
/* So do the statuses of its tasks; the agent hears when they are taken. */
void session_reported(struct session *s, const struct session_status *status);
void reports_clear(struct dispatcher *d);
/* The session's agent should hear of something: soon, within the pace. */
void session_queue(struct session *s);
/* When its turn is: assignments at once, tables at their pace. */
uint64_t session_due_ms(const struct session *s);
/* Sends what is due: assignments, then tables (dispatcher_assign.c). */
void session_flush(struct session *s);
/* Notes what a change of the store means for sessions. */
void session_task_changed(struct dispatcher *d, const struct task *old, const struct task *cur);
void sessions_template_changed(struct dispatcher *d, const struct template *old,
			       const struct template *cur);
/* Keys of encrypted overlays (dispatcher_keys.c). */
void keys_object_changed(struct dispatcher *d, const struct object *old, const struct object *cur);
void session_keys_described(struct session *s, const struct tunnel_end *end);
void session_keys_send(struct session *s);
/* What is to be measured of a session's tasks, and what was (dispatcher_measure.c). */
void measure_service_changed(struct dispatcher *d, const struct service *old,
			     const struct service *cur);
void session_measure_send(struct session *s);
void session_measured(struct session *s, const struct session_measured *m);
/* Hands on what has come since the last time. */
void loads_send(struct dispatcher *d);
void loads_clear(struct dispatcher *d);
/* The managers, its specification, the heartbeat: as they are now. */
void session_welcome(struct session *s, enum session_frame type);
/* The tables that the agent says it holds, and that of the mesh. */
void session_nets_set(struct session *s, const struct session_open *open);
void session_nets_clear(struct session *s);
