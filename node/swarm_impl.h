/*
 * Internal state and functions of the node layer.
 *
 * Only the files in node/ include this header. Everything runs on the event loop unless noted.
 */
#pragma once

#include "agent/engine/engine_share.h"
#include "agent/engine/engine_trace.h"
#include "agent/session/data_exec.h"
#include "agent/session/data_logs.h"
#include "agent/session/measure.h"
#include "agent/session/session.h"
#include "agent/session/usage_reporter.h"
#include "agent/session/volume_reporter.h"
#include "agent/worker/runner_engine.h"
#include "agent/worker/worker.h"
#include "node/swarm.h"
#include "node/swarm_state.h"
#include "manager/raft/raft_disk.h"
#include "manager/world/world_uv.h"
#include "model/wire/call.h"
#include "model/wire/join.h"

#define CLUSTER_PORT_TEXT "2377"
#define DATA_PORT 4789

enum swarm_phase {
	SWARM_INACTIVE,
	SWARM_STARTING, /* an init, join, recovery or role change is in progress */
	SWARM_ACTIVE,
	SWARM_LEAVING,
	SWARM_DAMAGED, /* its files are unreadable; it can only leave or be recovered */
	SWARM_LOCKED,  /* its keys are encrypted; it can only be unlocked or leave */
};

/*
 * One pass of calls over the missing nodes, in ID order. Managers dropped by a recovery have their
 * own round, so that they do not queue behind thousands of workers: until they are reached, they
 * may be leading a rival swarm.
 */
struct call_round {
	bool managers; /* calls dropped managers; false: all other nodes */
	bool in_progress;
	bool sole; /* this is the swarm's only manager */
	unsigned calls;
	char last[ID_CLUSTER_LEN + 1]; /* ID of the last node visited */
};

/* Another generation of the swarm that is running alongside this node's. */
struct swarm_rival {
	struct err why;                /* reported by `info`; code 0: no rival */
	uint64_t met_ms;               /* time of the last contact */
	char peer[ID_CLUSTER_LEN + 1]; /* the node that reported it; "": unknown */
	/* ID of a generation that lacks this manager's client writes */
	char newer[ID_CLUSTER_LEN + 1];
	uint64_t number, takeover; /* highest values seen */
};

/* A `swarm leave` that waits for the node's demotion. */
struct leave_wait {
	struct world_timer timer;
	uint64_t by_ms;
	bool force;
	swarm_done done; /* NULL: none is waiting */
	void *done_arg;
};

/* The state of autolock. The keys are in swarm_state.wrap. */
struct swarm_lock {
	struct store_watch watch;
	struct world_timer timer;
	uint64_t delay_ms;  /* until the check after the next */
	struct err trouble; /* why the files do not have the swarm's unlock key yet */
};

struct swarm {
	struct swarm_config config;
	char *dir; /* DATA_ROOT/swarm */
	char hostname[256];
	struct world world;
	struct api_swarm api;
	enum swarm_phase phase;
	struct swarm_state state;
	struct swarm_peer *peers;    /* the manager list last returned to `info` */
	struct err error;            /* why this node or its manager failed to start */
	struct err listen_err;       /* why this manager is not listening yet */
	struct err stuck;            /* why the manager was unavailable at the last check */
	struct err refused;          /* why the last attempt to open a session failed */
	uint64_t no_session_warn_ms; /* when to warn about that next; 0: there is a session */
	/* why this manager may have been demoted, until the leader confirms */
	struct err role_suspect;
	bool log_is_aside; /* a Raft log from a previous Raft ID has been set aside */
	struct stream_hub *hub;
	struct stream_listener *listener;
	struct world_timer listening;    /* next attempt to listen */
	struct world_timer following;    /* next poll of the host's addresses */
	char *moving_to;                 /* new address seen by the last poll, or NULL */
	unsigned moving_polls;           /* consecutive polls that saw it */
	bool address_here, address_left; /* present at the last poll; has disappeared */
	struct err missing;              /* set while the data path address is not on this host */
	char *source; /* the local address of the tunnels behind NAT; otherwise NULL */
	unsigned uplink_mtu, mtu_polls; /* 0 if unknown; polls of the host's addresses */
	struct seal_key *seal_key;
	struct raft_disk *disk;
	struct rollback_marks *rollback_marks; /* managers only */
	struct manager *manager;
	struct runner_engine *runner;
	struct worker *worker;
	struct session_client *session;
	struct buf new_key;        /* PEM key of the pending certificate request */
	bool identity_unsaved;     /* the new identity has not been saved yet (disk full) */
	uint64_t received_ms;      /* when the last certificate was received; 0: never */
	uint64_t requested_ms;     /* when the last certificate was requested */
	bool requested_in_session; /* that request was sent in the current session */
	bool external_ca;          /* the swarm has one, so a response may be slow */
	int64_t renew_ns;          /* wall-clock time at which to renew the certificate */
	struct err cert_invalid;   /* why the certificate is not currently valid */
	uint64_t warned_ms;        /* when a failed renewal was last logged; 0: never */
	struct world_timer renew, change, raft_id_mismatch;
	struct world_timer disk_retry; /* retries the manager's start after ENOSPC */
	bool changing; /* the components are stopped in order to restart them, e.g. in a new role */
	bool stopping; /* swarm_stop() is in progress */
	struct data_logs *logs;
	struct data_execs *execs;
	struct measurer *measurer;
	struct usage_reporter *usage;
	struct volume_reporter *volumes;
	struct recovering *recovering; /* set while the components stop for a recovery */
	struct joining *joining;       /* set while a join request is in progress */
	unsigned reads; /* pending log reads, joins and restores, which delay freeing the swarm */
	bool ended;     /* shutdown is otherwise complete, so the last of `reads` frees the swarm */
	struct world_timer calling, alone;
	int64_t calling_since; /* wall-clock time of the start or the last address change */
	struct stream_listener *worker_listener; /* open while a worker expects a peer */
	unsigned expected_peers;                 /* mask of enum swarm_expected_peer */
	struct call_round rounds[2];             /* dropped managers; all other nodes */
	bool connected;                          /* this node's agent has a session */
	struct swarm_rival rival;
	struct call_card *candidate; /* a recovery to follow unless our swarm has a leader */
	bool consulting;             /* swarm_consult() is in progress */
	struct yielding *yielding;   /* set while our log is compared with a recovery */
	struct stream_machine machine;
	bool dir_is_clone;    /* DATA_ROOT/swarm is a copy that the swarm has not accepted yet */
	bool dir_maybe_clone; /* it may be a copy made under a release that stored no host ID */
	struct world_timer hold;
	int64_t started_ns; /* wall-clock time at which the daemon started */
	struct err damage;  /* why the node's files are unreadable */
	bool until_leads;   /* the pending request completes when this manager becomes the leader */
	struct world_timer ready; /* polls whether a join can complete */
	uint64_t ready_by_ms;     /* deadline for that; 0: no join is waiting */
	bool ready_settles;       /* init is waiting for its own node to be stored as ready */
	struct leave_wait leave_wait;
	struct swarm_lock lock;
	/* The completion callback of the pending init, join, leave or recovery. */
	swarm_done done;
	void *done_arg;
	void (*closed)(void *arg);
	void *closed_arg;
};

/* Loads s->state from disk, using s->state.wrap, and starts the node unless it is locked. */
void swarm_resume(struct swarm *s);
/* Starts all components according to s->state. On failure the caller must call swarm_stop(). */
int swarm_start(struct swarm *s, struct err *e);
/* The individual steps, for init, which creates the cluster in between. */
int swarm_hub_start(struct swarm *s, struct err *e);
int swarm_disk_open(struct swarm *s, struct err *e);
/* Loads the Raft log's encryption key, creating it if there is none. The caller unrefs *ret. */
int swarm_seal_key(struct swarm *s, struct seal_key **ret, struct err *e);
void swarm_manager_config(struct swarm *s, struct manager_config *ret);
int swarm_agent_start(struct swarm *s, struct err *e);
int swarm_worker_start(struct swarm *s, struct err *e);
/* Removes the overlay networks of a swarm that this node has left, which frees their names. */
void swarm_networks_forget(struct swarm *s);
/* Stops all components and then calls `next`. */
void swarm_stop(struct swarm *s, void (*next)(struct swarm *s));
/* Finishes swarm_close() once everything has stopped. Frees `s` unless s->reads is non-zero. */
void swarm_closed(struct swarm *s);
/* Completes the pending request, if there is one. */
void swarm_complete(struct swarm *s, int status, const struct err *e);
void swarm_manager_set(struct swarm *s, struct manager *m);
/* Returns true if the node is in a swarm but cannot start. It can still leave or be recovered. */
bool swarm_is_stuck(const struct swarm *s);
/* Returns true if the node is running and is not stopping or changing its role. */
bool swarm_is_steady(const struct swarm *s);
/* Returns the store of this node's manager, or NULL if no swarm state is loaded. */
const struct store *swarm_store(const struct swarm *s);
/* Returns true if this node is the leader and the only manager. */
bool swarm_is_sole_manager(const struct swarm *s);
/*
 * Stops this manager, whose state is an outdated copy, until it can resynchronise from the others.
 */
void swarm_outdated_set(struct swarm *s, const struct err *why);
/* Reports the node's state and its most important problem (swarm_status.c). */
void swarm_status_get(void *arg, struct swarm_status *ret);

/* Returns the host and boot IDs of this host for the swarm directory `dir` (swarm_clone.c). */

struct stream_machine swarm_host_id_read(const char *dir);
/* Sets s->machine and s->copied. DATA_ROOT/swarm must exist. */
void swarm_clone_detect(struct swarm *s);
/* Returns true if this manager is held: it must not use its log, which is a copy. */
bool swarm_clone_is_held(const struct swarm *s);
/* Returns 0, or -ESTALE for a held manager, which is started later if the quorum needs it. */
int swarm_clone_hold(struct swarm *s, struct err *e);
/* Records that the swarm has accepted this host as the node. */
void swarm_clone_accepted(struct swarm *s);

/* Opens the cluster port and dispatches incoming streams (swarm_listener.c). */
int swarm_listener_open(struct swarm *s, struct stream_listener **ret, struct err *e);
enum swarm_expected_peer { EXPECT_MANAGER = 1, EXPECT_DOWNLOADER = 2 };
/* Opens or closes a worker's listener, depending on whether any peer is expected. */
void swarm_listener_expect(struct swarm *s, enum swarm_expected_peer expected_peer, bool expected);

void swarm_init_begin(void *arg, const struct swarm_init *r, swarm_done done, void *done_arg);
void swarm_join_begin(void *arg, const struct swarm_join *r, swarm_done done, void *done_arg);
/* Cancels a join in progress, at daemon shutdown. */
void swarm_join_stop(struct swarm *s);
/*
 * Completes the pending join once the node is ready, or with an error after a timeout. `settles` is
 * for an init, which waits until the node's first session is stored, and succeeds in any case.
 */
void swarm_ready_await(struct swarm *s, bool settles);
/* Fails a join that is waiting for readiness, because another operation is about to start. */
void swarm_ready_cancel(struct swarm *s);
/* Waits for a pending demotion, and then calls swarm_leave_now() (swarm_leave.c). */
void swarm_leave_begin(void *arg, bool force, swarm_done done, void *done_arg);
/* Fails a leave that is still waiting. */
void swarm_leave_cancel(struct swarm *s, const struct err *e);
void swarm_leave_now(struct swarm *s, bool force, swarm_done done, void *done_arg);

/* Recover from this manager's log (swarm_recover.c) or restore a backup (swarm_restore.c). */

void swarm_recover_begin(void *arg, const struct swarm_recover *r, swarm_recovered done,
			 void *done_arg);
void swarm_restore_begin(void *arg, struct swarm_restore *r, swarm_recovered done, void *done_arg);
/* Implements `swarm init --force-new-cluster` on a node that is already in a swarm. */
void swarm_force_new_cluster(struct swarm *s, const struct swarm_init *r, swarm_done done,
			     void *done_arg);

/* The checks that run before a recovery or take-over changes anything (swarm_preflight.c). */
struct swarm_preflight {
	struct swarm *swarm;
	struct recovery_report *report; /* receives `compared`, `lost` and reachability */
	struct swarm_state client;      /* a temporary identity and the managers to query */
	struct generation generation;   /* of the state being recovered */
	struct inventory inventory;
	size_t managers; /* number of managers in that state */
	/* Results */
	char *leader;  /* leader of this or a later generation, or NULL */
	bool quorum;   /* a majority of the managers is running, including another one */
	bool legacy;   /* a manager of an older release responded */
	bool removed;  /* this node was removed */
	bool original; /* another host runs a manager with this node's ID */
	struct strs running, present; /* see struct revive_self */
	struct strs rejecting;        /* IDs of the nodes that have another root */
	uint64_t number, takeover;    /* highest values seen */
	struct stream_hub *hub;
	void (*done)(struct swarm_preflight *p);
};
/*
 * Copies what the checks need from `store` and from this node's state `self`. Safe to call on the
 * thread pool.
 */
int swarm_preflight_prepare(struct swarm_preflight *p, const struct store *store,
			    const struct swarm_state *self, int64_t now_ns, struct err *e);
/* Adds up to LIMIT_CALLS workers to the query, to learn whether they trust the state's root. */
void swarm_preflight_add_workers(struct swarm_preflight *p, const struct store *store);
/* Queries the managers and calls `done` from the event loop within about LIMIT_SURVEY_MS. */
void swarm_preflight_run(struct swarm_preflight *p, void (*done)(struct swarm_preflight *p));
/* Returns 0 if the swarm has really lost its quorum, or else -EBUSY. */
int swarm_preflight_check(const struct swarm_preflight *p, struct err *e);
/* Sets the number and the take-over rank of the next generation in p->report. */
void swarm_preflight_number(struct swarm_preflight *p, bool take_over);
void swarm_preflight_done(struct swarm_preflight *p);
/*
 * Issues a manager key and certificate for state->node from the swarm's CA (swarm_cert.c). Returns
 * -ENOKEY, and changes nothing, if only an external CA could. Safe to call on the thread pool.
 */
int swarm_identity_issue(struct swarm_state *state, const struct cluster *cluster, int64_t now_ns,
			 struct err *e);

/* The input of swarm_found(). */
struct swarm_founding {
	struct store *store;      /* ownership is transferred */
	uint64_t index, term;     /* position of the state in the new Raft log */
	struct swarm_state state; /* transferred; holds the node's ID, addresses and `old_log` */
	bool separate;            /* use a new cluster ID, independent of the original swarm */
	struct ancestor base;     /* borrowed until `done`, as is `preflight` */
	const struct swarm_preflight *preflight;
	enum node_availability availability;
};
/*
 * Founds a single-manager swarm on `f`, which it empties. All components must be stopped and
 * s->changing set. `done` gets code 0 once this manager is the leader. If s->changing is still set
 * in `done`, the swarm did not start, and the caller must call swarm_stop().
 */
void swarm_found(struct swarm *s, struct swarm_founding *f,
		 void (*done)(void *arg, const struct err *e), void *arg);

/* One manager's response to a survey (swarm_survey.c). */

struct survey_response {
	char *node;
	struct call_card *card; /* NULL: no response from a manager */
	bool responded;         /* any node responded */
	bool refused;           /* its host refused the connection */
	bool rejected;          /* it and this node do not accept each other's certificates */
	bool removed;           /* it reports that this node was removed */
};
struct survey {
	struct swarm *swarm;
	struct stream_hub *hub;
	const struct session_manager *managers;
	size_t n;
	bool wants_inventory;
	/*
	 * The responses are valid only during the call, which may precede swarm_survey()'s return.
	 */
	void (*done)(void *arg, const struct survey_response *v, size_t n);
	void *arg;
};
/* Queries all managers except this host in parallel, waiting up to LIMIT_SURVEY_MS. */
void swarm_survey(const struct survey *what);

/* Returns the address at which a node accepts calls, or NULL. The caller frees it. */
char *swarm_call_address(const struct node *n);

/* ---- Other generations (swarm_generation.c, swarm_yield.c, swarm_removed.c) ---- */

/* Returns this node's generation, from the store if it has one. The result is borrowed. */
const struct generation *swarm_generation(const struct swarm *s);
/*
 * Checks a manager's generation and returns 0 if it is this node's own. Otherwise the error says
 * why the manager must be ignored for now; the node may switch to that generation later, which
 * restarts its components. The code is SWARM_RIVAL if an operator has to decide.
 */
int swarm_generation_check(struct swarm *s, const struct generation *theirs,
			   const struct session_manager *managers, size_t n, struct err *e);
#define SWARM_RIVAL (-EXDEV)
/*
 * Saves this node as a worker of the card's generation. The caller must call swarm_restart().
 */
void swarm_generation_follow(struct swarm *s, const struct call_card *card);
/* Records a rival for the log and for `info`, and returns SWARM_RIVAL. `e` holds the reason. */
int swarm_rival_met(struct swarm *s, const struct generation *theirs, struct err *e);
/* Returns the message about a recently seen rival, or NULL. */
const char *swarm_rival_trouble(struct swarm *s);
/* Surveys `only`, or all known managers if it is NULL, and acts on the responses. */
void swarm_consult(struct swarm *s, const struct session_manager *only);
/*
 * Starts stepping down in favour of `card`, unless this manager has newer client writes. Always
 * returns an error.
 */
int swarm_yield(struct swarm *s, const struct call_card *card, struct err *e);
/* Returns 0, or SWARM_RIVAL if `theirs` was recovered on a node that is no longer a manager. */
int swarm_founder_check(struct swarm *s, const struct generation *theirs, struct err *e);
/* Returns true if `why` is a manager's statement that `node` was removed. */
bool swarm_refusal_is_removal(const char *node, const struct err *why);
/* Returns true if a manager that reports this node's removal speaks for the node's generation. */
bool swarm_removal_is_binding(const struct swarm *s, const struct survey_response *a);
/* Permanently stops this node's tasks and manager after its removal. */
void swarm_removed(struct swarm *s);

/* ---- Calls to nodes that cannot find this manager (swarm_call.c) ---- */

/* Handles an incoming STREAM_CALL. */
int swarm_call_accept(struct swarm *s, struct stream *stream, struct err *e);
/* Reports that the agent's session opened or closed. A worker without one listens for calls. */
void swarm_call_connected(struct swarm *s, bool connected);
void swarm_call_start(struct swarm *s);
/*
 * Resumes frequent calls after an address change, which a sole manager's workers cannot discover.
 */
void swarm_call_moved(struct swarm *s);
void swarm_call_init(struct swarm *s);
void swarm_call_stop(struct swarm *s);

/* ---- Keys and certificates (swarm_cert.c) ---- */

/*
 * Generates a PEM key and a certificate signing request for it. `ret_key` must allow LIMIT_PEM
 * bytes, and the caller must wipe it with buf_burn().
 */
int swarm_key_create(struct buf *ret_key, struct buf *ret_csr, struct err *e);

/*
 * Requests a certificate, retrying until one arrives. The leader commits the request before the
 * certificate is issued, so the role in it is authoritative, whichever manager relays it.
 */
void swarm_cert_request(struct swarm *s);
/* Validates and installs a new certificate, and changes the node's role if necessary. */
void swarm_cert_install(struct swarm *s, const struct session_cert *c);
/* Returns the SHA-256 of this node's certified key. The caller frees ret->p. */
void swarm_cert_key(const struct swarm *s, struct bytes *ret);
/* Retries saving an identity that could not be saved. Returns 0 if nothing is left to save. */
int swarm_cert_save(struct swarm *s, struct err *e);
enum node_role swarm_cert_role(const struct swarm *s);
/* Schedules renewal. Call it once the components have started. */
void swarm_cert_watch(struct swarm *s);
/* Called when a session opens. Requests a certificate if ours is invalid or our state outdated. */
void swarm_cert_connected(struct swarm *s);
/* Requests a certificate if the manager reports that the swarm's roots have changed. */
void swarm_cert_welcomed(struct swarm *s, const struct session_welcome *w);
/* Returns true if this manager's state is, or may be, an outdated copy. */
bool swarm_outdated(const struct swarm *s);
void swarm_cert_init(struct swarm *s);
void swarm_cert_stop(struct swarm *s);

/* ---- Autolock (swarm_lock.c) ---- */

/* Enters SWARM_LOCKED and returns true if the node's files need an unlock key. */
bool swarm_lock_enter(struct swarm *s);
int swarm_unlock(void *arg, const uint8_t *key, struct err *e);
/* Moves the watch for new unlock keys from s->manager to `m`. Both may be NULL. */
void swarm_lock_watch(struct swarm *s, struct manager *m);
/* Takes the unlock key from a new certificate. Call it before the role in s->state changes. */
void swarm_lock_certified(struct swarm *s, enum node_role role, uint64_t raft_id,
			  const struct bytes *key, uint64_t version);
/* Brings the files up to date with the unlock key. Call it once the manager, if any, has started.
 */
void swarm_lock_start(struct swarm *s);
void swarm_lock_stop(struct swarm *s);

/* ---- The node's role (swarm_role.c) ---- */

/*
 * Reports the role and Raft ID (0: unknown) that one manager has for this node. That manager may
 * lag, so a mismatch only triggers a certificate request.
 */
void swarm_role_reported(struct swarm *s, enum node_role role, uint64_t raft_id);
/* Reports that this manager may have been demoted, and asks the leader until it responds. */
void swarm_role_suspected(struct swarm *s, const char *why);
/* Called when a session opens. Asks the leader about an unconfirmed role or a log set aside. */
void swarm_role_connected(struct swarm *s);
/*
 * Takes the role from a new certificate. Returns true if the role or Raft ID changed, in which case
 * the caller must save it and call swarm_restart().
 */
bool swarm_role_certified(struct swarm *s, enum node_role role, uint64_t raft_id);
/* Schedules a restart of all components according to s->state. */
void swarm_restart(struct swarm *s);
/* Sets aside a Raft log that belongs to a previous Raft ID. Call it before starting the manager. */
int swarm_role_log_reconcile(struct swarm *s, struct err *e);
/* The same for a worker, after making sure that its role has been saved. */
void swarm_role_log_retire(struct swarm *s);
/* Starts all components. A failure is reported and retried, unless the files are unreadable. */
void swarm_role_start(struct swarm *s);
void swarm_role_init(struct swarm *s);
void swarm_role_stop(struct swarm *s);

/* ---- Changes of the host's address (swarm_follow.c) ---- */

/*
 * Listens on the cluster port. A failure is retried every second, except during an init or join,
 * where it is returned to the waiting user.
 */
int swarm_listen(struct swarm *s, struct err *e);
/* Stores the local address of this node's own manager. Returns -ENOENT if it is not listening. */
int swarm_own_manager(const struct swarm *s, char ret[STREAM_ADDRESS_MAX]);
/* Applies an address change that happened while the node was stopped, and starts polling. */
void swarm_follow_start(struct swarm *s);
void swarm_follow_init(struct swarm *s);
void swarm_follow_stop(struct swarm *s);

/* ---- The local end of the tunnels (swarm_nat.c) ---- */

/* Records whether the data path address, which the user has just given, is translated. */
void swarm_nat_detect(struct swarm_state *state);
/* Returns the local address of the tunnels, or NULL. */
const char *swarm_tunnel_source(const struct swarm *s);
/*
 * Polls the source address, and the uplink's MTU on some calls or if `now` is set. Returns whether
 * either has changed.
 */
bool swarm_tunnel_follow(struct swarm *s, bool now);
void swarm_tunnel_describe(const struct swarm *s, struct node_description *ret);
/* Passes the tunnels' addresses and port to the engine. */
void swarm_tunnel_apply(struct swarm *s);

/* The session's callbacks (swarm_agent.c). */
extern const struct session_client_ops swarm_session_ops;
void swarm_describe(struct swarm *s, struct session_open *ret);

/*
 * Resolves "IP[:PORT]" or "INTERFACE[:PORT]" as Docker does; an empty `text` selects the host's
 * only candidate address. *ret is "IP:PORT", and the caller frees it. The default port is that of
 * `like` ("IP:PORT"), or 2377 if `like` is NULL. `flag` is used in messages.
 */
int swarm_address(const char *text, const char *flag, const char *like, char **ret, struct err *e);
/* The same for --listen-addr, which may be a wildcard and defaults to 0.0.0.0. */
int swarm_listen_address(const char *text, char **ret, struct err *e);
/* Resolves the listen, advertise and data path addresses into an empty `state`, as init does. */
int swarm_addresses_find(struct swarm_state *state, const char *listen, const char *advertise,
			 const char *data, struct err *e);
/*
 * Resolves another host's "NAME[:PORT]" or "IP[:PORT]" to at most LIMIT_JOIN_ADDRESSES strings
 * "IP:PORT". It may block on DNS, so call it on the thread pool.
 */
int swarm_host_addresses(const char *text, struct strs *ret, struct err *e);
/* Returns the IP of "IP:PORT", or "" if the port is invalid. The caller frees it. */
char *swarm_address_ip(const char *address);
/* Replaces the IP in the heap-allocated "IP:PORT". */
void swarm_address_set_ip(char **address, const char *ip);
/* Returns true if `text` is an IP address and not an interface name. */
bool swarm_address_is_ip(const char *text);
/* Returns true if this host currently has the address. */
bool swarm_address_is_here(const char *ip);
/* Records which addresses the user gave, so that the others can follow the host's address. */
void swarm_given_record(struct swarm_state *state, const char *listen, const char *advertise,
			const char *data);
/* The same, but keeps the recorded value of any address that is not given again. */
void swarm_given_update(struct swarm_state *state, const char *listen, const char *advertise,
			const char *data);
/* Determines this host's source IP for reaching `address` ("IP:PORT"). The caller frees *ret. */
int swarm_address_towards(const char *address, char **ret, struct err *e);

/* ---- Usage reports (swarm_usage.c). `arg` is the swarm. ---- */

void swarm_usage_requested(void *arg);
void swarm_usage_reported(void *arg, struct usage_report *report);
