/*
 * What the files of the node's swarm share. Included by the files of node alone.
 */
#pragma once

#include "agent/engine/engine_share.h"
#include "agent/engine/engine_trace.h"
#include "agent/session/data_exec.h"
#include "agent/session/data_logs.h"
#include "agent/session/measure.h"
#include "agent/session/session.h"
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
	SWARM_STARTING, /* an init or join is under way */
	SWARM_ACTIVE,
	SWARM_LEAVING,
	SWARM_DAMAGED, /* its files cannot be read: it can only leave, or be recovered */
};

/*
 * Missing nodes are called one after the other, by their ids. Managers that were given up do not
 * wait for thousands of workers: until they are reached they may lead a swarm of their own.
 */
struct call_round {
	bool managers; /* of those; else of all others */
	bool goes_on;
	bool sole; /* this is the swarm's only manager */
	unsigned calls;
	char last[ID_CLUSTER_LEN + 1]; /* the node that was looked at last */
};

/* Another generation of the swarm that is running beside this node's. */
struct swarm_rival {
	struct err why;                 /* for `info`; code 0: there is none */
	uint64_t met_ms;                /* when it was last met */
	char peer[ID_CLUSTER_LEN + 1];  /* through which node; "": unknown */
	char newer[ID_CLUSTER_LEN + 1]; /* a generation that lacks this manager's client writes */
	uint64_t number, takeover;      /* the highest that were met */
};

struct swarm {
	struct swarm_config config;
	char *dir; /* DATA_ROOT/swarm */
	char hostname[256];
	struct world world;
	struct api_swarm api;
	enum swarm_phase phase;
	struct swarm_state state;
	struct swarm_peer *peers;    /* for `info` */
	struct err error;            /* why the manager is off, though this node is one */
	struct err listen_err;       /* why this manager does not listen yet */
	struct err stuck;            /* why this manager cannot work; of the last question */
	struct err refused;          /* why there is no session with a manager; of the last dial */
	uint64_t no_session_warn_ms; /* when that is worth a line; 0: there is a session */
	struct err role_suspect; /* why this manager may be none any more, until that is known */
	bool copy;               /* the log of a manager that this node was lies aside */
	struct stream_hub *hub;
	struct stream_listener *listener;
	struct world_timer listening;    /* until the next try to listen */
	struct world_timer following;    /* until the next look at this host's addresses */
	char *moving_to;                 /* what the last look has found, if it was new */
	unsigned moving_looks;           /* that have found it, one after the other */
	bool address_here, address_left; /* was there at the last look; has gone since */
	struct err missing;              /* the address of this node's tunnels is not here */
	struct seal_key *seal_key;
	struct raft_disk *disk;
	struct rollback_marks *rollback_marks; /* of the manager */
	struct manager *manager;
	struct runner_engine *runner;
	struct worker *worker;
	struct session_client *session;
	struct buf new_key;     /* PEM, of a certificate that is asked for */
	bool unkept;            /* the identity is another than the disk has: there was no room */
	uint64_t taken_ms;      /* when the last answer was taken; 0: never */
	uint64_t asked_ms;      /* when that was */
	int64_t renew_ns;       /* wall clock at which to renew the certificate */
	struct err untimely;    /* why the certificate is not valid now */
	uint64_t complained_ms; /* when a refused certificate was last worth a line; 0: never */
	struct world_timer renew, change, raft_id_mismatch;
	struct world_timer room; /* the manager waits for some on the disk */
	bool changing;           /* what runs is stopped, to be started in another role */
	bool stopping;           /* what runs is being stopped, whatever for */
	struct data_logs *logs;
	struct data_execs *execs;
	struct measurer *measurer;
	struct recovering *recovering; /* while what runs is stopped for it */
	struct joining *joining;       /* while managers are asked to let this node in */
	unsigned reads; /* of the log on the pool, and joins: the last ends the swarm, */
	bool ended;     /* if all else of it has */
	struct world_timer calling, alone;
	int64_t calling_since; /* wall clock: the start, or when this host's address changed */
	struct stream_listener *worker_listener; /* of a worker, while it expects somebody: */
	unsigned expected_peers;                 /* of enum swarm_expected_peer */
	struct call_round rounds[2];             /* of managers that were given up; of the others */
	bool connected;                          /* this node's agent has a session */
	struct swarm_rival rival;
	struct call_card *candidate; /* a recovered swarm to follow, unless this one has a leader */
	bool consulting;             /* the known managers are being asked */
	struct yielding
		*yielding; /* while this manager's log is being compared with a recovery's */
	struct stream_machine machine;
	bool copied;    /* DATA_ROOT/swarm is a copy that the swarm has not accepted yet */
	bool displaced; /* it may be a copy from a release that stored no host ID */
	struct world_timer hold;
	int64_t started_ns;       /* wall clock at the daemon's start */
	struct err damage;        /* why the node's files cannot be read */
	bool until_leads;         /* the answer waits until this manager leads */
	struct world_timer ready; /* the same, until this node is what it joined as */
	uint64_t ready_by_ms;     /* when that is given up; 0: nobody waits */
	/* The init, join or leave that waits for its answer. */
	swarm_done done;
	void *done_arg;
	void (*closed)(void *arg);
	void *closed_arg;
};

/* Starts what a member runs, from s->state. On failure everything of it is stopped again. */
int swarm_start(struct swarm *s, struct err *e);
/* Its pieces, for init, which makes the cluster in between. */
int swarm_hub_start(struct swarm *s, struct err *e);
int swarm_disk_open(struct swarm *s, struct err *e);
/* The key that this manager's log is sealed with, made when there is none. */
int swarm_seal_key(struct swarm *s, struct seal_key **ret, struct err *e);
void swarm_manager_config(struct swarm *s, struct manager_config *ret);
int swarm_agent_start(struct swarm *s, struct err *e);
int swarm_worker_start(struct swarm *s, struct err *e);
/* The overlays of a swarm that this node has left: their names are free for others. */
void swarm_networks_forget(struct swarm *s);
/* Stops all of it, then `next`. */
void swarm_stop(struct swarm *s, void (*next)(struct swarm *s));
/* The last step of closing, once nothing runs. Frees `s`. */
void swarm_closed(struct swarm *s);
/* Answers what waits, once. */
void swarm_answer(struct swarm *s, int status, const struct err *e);
void swarm_manager_set(struct swarm *s, struct manager *m);
/* Returns whether the node is in a swarm but cannot start. It can still leave or be recovered. */
bool swarm_is_stuck(const struct swarm *s);
/* Returns whether the node is running, and is not about to stop or change its role. */
bool swarm_is_steady(const struct swarm *s);
/* Returns the store of this node's manager, or NULL if it has no swarm's state in memory. */
const struct store *swarm_store(const struct swarm *s);
/* Returns whether this node leads a swarm that has no other manager. */
bool swarm_is_sole_manager(const struct swarm *s);
/* Stops this manager, whose state is an old copy, until the others have sent it theirs. */
void swarm_outdated_set(struct swarm *s, const struct err *why);
/* Reports the node's state and what is wrong with it (swarm_status.c). */
void swarm_status_get(void *arg, struct swarm_status *ret);

/* Which machine this is: swarm_machine.c. */

struct stream_machine swarm_machine_read(const char *dir);
/* Sets s->machine and s->copied. DATA_ROOT/swarm must exist. */
void swarm_machine_identify(struct swarm *s);
/* Returns whether this manager must not use its log, because that is a copy. */
bool swarm_machine_holds(const struct swarm *s);
/* Returns 0, or -ESTALE for a held manager, which is restarted if the others need it. */
int swarm_machine_hold(struct swarm *s, struct err *e);
/* Records that the swarm has accepted this machine as the node. */
void swarm_machine_accepted(struct swarm *s);

/* Listens, and takes whoever dials this node (swarm_listener.c). */
int swarm_listener_open(struct swarm *s, struct stream_listener **ret, struct err *e);
enum swarm_expected_peer { EXPECT_MANAGER = 1, EXPECT_DOWNLOADER = 2 };
void swarm_listener_expect(struct swarm *s, enum swarm_expected_peer expected_peer, bool expected);

void swarm_init_begin(void *arg, const struct swarm_init *r, swarm_done done, void *done_arg);
void swarm_join_begin(void *arg, const struct swarm_join *r, swarm_done done, void *done_arg);
/* Gives up a join that is under way, as the daemon stops. */
void swarm_join_stop(struct swarm *s);
/* Answers a join once the node is ready, or has not become so in time. */
void swarm_ready_await(struct swarm *s);
/* Answers it now, if it still waits: something else is about to begin. */
void swarm_ready_cancel(struct swarm *s);
void swarm_leave_begin(void *arg, bool force, swarm_done done, void *done_arg);

/* Making it again from what there was: swarm_recover.c, swarm_found.c. */

void swarm_recover_begin(void *arg, const struct swarm_recover *r, swarm_recovered done,
			 void *done_arg);
void swarm_restore_begin(void *arg, struct swarm_restore *r, swarm_recovered done, void *done_arg);
/* `swarm init --force-new-cluster` on a member of a swarm. */
void swarm_init_again(struct swarm *s, const struct swarm_init *r, swarm_done done, void *done_arg);

/* What a recovery or a take-over finds out before it changes anything: swarm_preflight.c. */
struct swarm_preflight {
	struct swarm *swarm;
	struct recovery_report *report; /* gets `compared`, `lost` and the managers' reachability */
	struct swarm_state asker;       /* a temporary identity, and the managers to ask */
	struct generation generation;   /* of the state that is recovered */
	struct inventory inventory;
	size_t managers; /* in that state */
	/* Results */
	char *leader;                 /* of this swarm or of a later generation, if it has one */
	bool quorum;                  /* most managers are running, and not only this one */
	bool legacy;                  /* a manager of an earlier release has answered */
	bool removed;                 /* this node was removed */
	bool original;                /* another machine runs a manager with this node's ID */
	struct strs running, present; /* see struct revive_self */
	uint64_t number, takeover;    /* the highest that are known */
	struct stream_hub *hub;
	void (*done)(struct swarm_preflight *p);
};
/*
 * Takes what it needs from the state. `self` is this node's state, with the managers that it knows.
 * It may run on the thread pool.
 */
int swarm_preflight_prepare(struct swarm_preflight *p, const struct store *store,
			    const struct swarm_state *self, int64_t now_ns, struct err *e);
/* Asks the managers. `done` comes from the loop, within about LIMIT_SURVEY_MS. */
void swarm_preflight_run(struct swarm_preflight *p, void (*done)(struct swarm_preflight *p));
/* Returns 0 if the swarm is really without a quorum; else -EBUSY and why. */
int swarm_preflight_check(const struct swarm_preflight *p, struct err *e);
/* Sets the number and the take-over rank of the next generation in p->report. */
void swarm_preflight_number(struct swarm_preflight *p, bool take_over);
void swarm_preflight_done(struct swarm_preflight *p);
/* Gives state->node a manager's key and certificate from the swarm's own authority. */
int swarm_identity_issue(struct swarm_state *state, const struct cluster *cluster, int64_t now_ns,
			 struct err *e);

/* A swarm that is founded on the state of another, or of its own earlier life. */
struct swarm_founding {
	struct store *store;      /* taken */
	uint64_t index, term;     /* that the state gets in the new log */
	struct swarm_state state; /* taken: the node's id and addresses, and `old_log` */
	bool beside;              /* a swarm of its own beside the one that the state is from */
	struct ancestor base;     /* lent, like the preflight, until `done` */
	const struct swarm_preflight *preflight;
	enum node_availability availability;
};
/*
 * Nothing of the swarm runs, and s->changing is set; it stays so until `done`: 0 once this manager
 * leads; else nothing was changed on the disk unless the sentence says so, and nothing runs.
 */
void swarm_found(struct swarm *s, struct swarm_founding *f,
		 void (*done)(void *arg, const struct err *e), void *arg);

/* Asking managers about their swarm: swarm_survey.c. */

struct survey_answer {
	char *node;
	struct call_card *card; /* NULL: there was no response */
	bool refused;           /* its host has refused the connection */
	bool removed;           /* it says that this node was removed */
};
struct survey {
	struct swarm *swarm;
	struct stream_hub *hub;
	const struct session_manager *managers;
	size_t n;
	bool wants_inventory;
	/* The answers are lent. It may be called before swarm_survey() returns. */
	void (*done)(void *arg, const struct survey_answer *v, size_t n);
	void *arg;
};
/* Asks all of them at once, except for this host, and waits up to LIMIT_SURVEY_MS. */
void swarm_survey(const struct survey *what);

/* Other generations of the swarm: swarm_generation.c, swarm_yield.c, swarm_removed.c. */

const struct generation *swarm_generation(const struct swarm *s);
/*
 * Decides about a manager's generation. Returns 0 if it is this node's own. Otherwise it returns
 * why the manager must be ignored for now; the node may follow it later, and restarts its part of
 * the swarm then. The code is SWARM_RIVAL if an operator has to decide.
 */
int swarm_generation_check(struct swarm *s, const struct generation *theirs,
			   const struct session_manager *managers, size_t n, struct err *e);
#define SWARM_RIVAL (-EXDEV)
/* Stores that this node is a worker of `card`'s generation. The caller restarts the node. */
void swarm_generation_follow(struct swarm *s, const struct call_card *card);
/* Records a rival for the log and for `info`, and returns SWARM_RIVAL. `e` holds the reason. */
int swarm_rival_met(struct swarm *s, const struct generation *theirs, struct err *e);
/* Returns the message about a rival that was met recently, or NULL. */
const char *swarm_rival_trouble(struct swarm *s);
/* Asks `only`, or the known managers if it is NULL, and acts on the answers. */
void swarm_consult(struct swarm *s, const struct session_manager *only);
/* Makes this manager follow `card`, unless it has newer client writes. Always returns an error. */
int swarm_yield(struct swarm *s, const struct call_card *card, struct err *e);
/* Returns 0, or SWARM_RIVAL if `theirs` was recovered on a node that is no longer a manager. */
int swarm_founder_check(struct swarm *s, const struct generation *theirs, struct err *e);
/* Returns whether `why` is a manager's statement that this node was removed. */
bool swarm_refusal_is_removal(const char *node, const struct err *why);
/* Stops this node's tasks and its manager for good. */
void swarm_removed(struct swarm *s);

/* Calls to nodes that do not find this manager: swarm_call.c. */

/* An accepted STREAM_CALL. */
int swarm_called(struct swarm *s, struct stream *stream, struct err *e);
/* The agent's session is open, or is not. */
void swarm_call_connected(struct swarm *s, bool connected);
void swarm_call_start(struct swarm *s);
/* This host has another address: an only manager's workers do not find it there by themselves. */
void swarm_call_moved(struct swarm *s);
void swarm_call_init(struct swarm *s);
void swarm_call_stop(struct swarm *s);

/* A new key and certificate: swarm_cert.c. */

/*
 * A new key as PEM into `ret_key`, which has room for LIMIT_PEM, to be burned; and a request for a
 * certificate for it.
 */
int swarm_key_make(struct buf *ret_key, struct buf *ret_csr, struct err *e);

/*
 * Asks the managers for a certificate, again and again until one has come. Before it is given, the
 * leader commits the request, and it names the role that this node has then: it is the swarm's own
 * answer to what this node is, whichever manager it comes through.
 */
void swarm_cert_request(struct swarm *s);
void swarm_cert_taken(struct swarm *s, const struct session_cert *c);
/* SHA-256 of the key whose certificate this node has; free ret->p. */
void swarm_cert_key(const struct swarm *s, struct bytes *ret);
/* Stores what could not be stored when it came; 0 when nothing is left to store. */
int swarm_cert_keep(struct swarm *s, struct err *e);
enum node_role swarm_cert_role(const struct swarm *s);
/* From the start of what runs on, the certificate's age is looked after. */
void swarm_cert_watch(struct swarm *s);
/* There is a session: one whose certificate is not valid any more asks at once. */
void swarm_cert_connected(struct swarm *s);
/* This manager's state is an old copy that was put back, as another manager has said. */
bool swarm_outdated(const struct swarm *s);
void swarm_cert_init(struct swarm *s);
void swarm_cert_stop(struct swarm *s);

/* What this node is in its swarm: swarm_role.c. */

/*
 * The role that one manager wants of this node, and which member of their raft group it is to be:
 * 0 is unknown. It may lag behind, so the swarm is asked.
 */
void swarm_role_wanted(struct swarm *s, enum node_role role, uint64_t raft_id);
/* This manager may be none any more: the swarm is asked until it has answered. */
void swarm_role_suspected(struct swarm *s, const char *why);
/* A session has opened: questions that waited for one can be asked. */
void swarm_role_connected(struct swarm *s);
/*
 * The swarm's answer, which came with a certificate. Whether this node is another than it was; once
 * that is stored, swarm_role_change().
 */
bool swarm_role_answered(struct swarm *s, enum node_role role, uint64_t raft_id);
/* What runs is stopped, and started again as the stored state says. */
void swarm_role_change(struct swarm *s);
/* Before anything starts: a log that is not this member's any more is laid aside. */
int swarm_role_settle(struct swarm *s, struct err *e);
/* The same for a worker, once the disk knows that it is one. */
void swarm_role_leave_log(struct swarm *s);
/* Starts what a member runs; what is in the way is told, and tried again until it is not. */
void swarm_role_start(struct swarm *s);
void swarm_role_init(struct swarm *s);
void swarm_role_stop(struct swarm *s);

/* This host's addresses, as they change: swarm_follow.c. */

/*
 * Listens for cluster streams. Where the address is not there yet it is tried again each second,
 * but for an init or join, which fails: it has a user who waits.
 */
int swarm_listen(struct swarm *s, struct err *e);
/* Where this node's own manager listens, as seen from here; -ENOENT: it does not. */
int swarm_own_manager(const struct swarm *s, char ret[STREAM_ADDRESS_MAX]);
/* Takes up what has changed while nothing ran, then looks again and again. */
void swarm_follow_start(struct swarm *s);
void swarm_follow_init(struct swarm *s);
void swarm_follow_stop(struct swarm *s);

/* The callbacks of the session (swarm_agent.c). */
extern const struct session_client_ops swarm_session_ops;
void swarm_describe(struct swarm *s, struct session_open *ret);

/*
 * Works out addresses as docker does: "IP[:PORT]" or "INTERFACE[:PORT]"; empty: the only address
 * that can be meant. `ret` is "IP:PORT"; a port that is not named is that of `like` ("IP:PORT"), or
 * 2377 where that is NULL.
 */
int swarm_address(const char *text, const char *flag, const char *like, char **ret, struct err *e);
/* The same for --listen-addr, where 0.0.0.0 stays itself. */
int swarm_listen_address(const char *text, char **ret, struct err *e);
/*
 * Where this node listens, what it tells others, and where its tunnels end, into the empty `state`:
 * as init, which has made it, takes them.
 */
int swarm_addresses_find(struct swarm_state *state, const char *listen, const char *advertise,
			 const char *data, struct err *e);
/*
 * All addresses, as "IP:PORT", of another host that a user names by "NAME[:PORT]" or "IP[:PORT]":
 * at most LIMIT_JOIN_ADDRESSES. It may ask name servers, so it is called on the pool.
 */
int swarm_host_addresses(const char *text, struct strs *ret, struct err *e);
/* "IP" of "IP:PORT". Free with free(). */
char *swarm_address_ip(const char *address);
/* Puts another "IP" into "IP:PORT". */
void swarm_address_set_ip(char **address, const char *ip);
/* Whether the text is an address rather than an interface's name. */
bool swarm_address_is_ip(const char *text);
/* Whether this host has the address "IP" now. */
bool swarm_address_is_here(const char *ip);
/* Notes what the user named, so that the rest can follow this host's addresses. */
void swarm_given_keep(struct swarm_state *state, const char *listen, const char *advertise,
		      const char *data);
/* The same for those that are named anew; the others stay. */
void swarm_given_renew(struct swarm_state *state, const char *listen, const char *advertise,
		       const char *data);
/* The address of this host from which `address` ("IP:PORT") is reached. */
int swarm_address_towards(const char *address, char **ret, struct err *e);
