/*
 * What the files of the node's swarm share. Included by the files of main/swarm alone.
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
#include "main/swarm/swarm.h"
#include "main/swarm/swarm_state.h"
#include "manager/raft/raft_disk.h"
#include "manager/world/world_uv.h"
#include "model/join.h"

#define CLUSTER_PORT_TEXT "2377"
#define DATA_PORT 4789

enum swarm_phase {
	SWARM_INACTIVE,
	SWARM_STARTING, /* an init or join is under way */
	SWARM_ACTIVE,
	SWARM_LEAVING,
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

struct swarm {
	struct swarm_config config;
	char *dir; /* DATA_ROOT/swarm */
	char hostname[256];
	struct world world;
	struct api_swarm api;
	enum swarm_phase phase;
	struct swarm_state state;
	struct swarm_peer *peers; /* for `info` */
	struct err error;         /* why the manager is off, though this node is one */
	struct err deaf;          /* why this manager does not listen yet */
	struct err stuck;         /* why this manager cannot work; of the last question */
	struct err refused;       /* why there is no session with a manager; of the last dial */
	uint64_t lonely_ms;       /* when that is worth a line; 0: there is a session */
	struct err doubt;         /* why this manager may be none any more, until that is known */
	bool copy;                /* the log of a manager that this node was lies aside */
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
	struct standings *standings; /* of the manager */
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
	struct world_timer renew, change, stray;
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
	struct stream_listener *door; /* of a worker, while it expects somebody: */
	unsigned guests;              /* of enum swarm_guest */
	struct call_round rounds[2];  /* of managers that were given up; of the others */
	bool connected;               /* this node's agent has a session */
	bool rival;                   /* another swarm like this one was spoken of */
	bool until_leads;             /* the answer waits until this manager leads */
	struct world_timer ready;     /* the same, until this node is what it joined as */
	uint64_t ready_by_ms;         /* when that is given up; 0: nobody waits */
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
/* The overlays of a swarm that this node has left: their names are free for others. */
void swarm_networks_forget(struct swarm *s);
/* Stops all of it, then `next`. */
void swarm_stop(struct swarm *s, void (*next)(struct swarm *s));
/* The last step of closing, once nothing runs. Frees `s`. */
void swarm_closed(struct swarm *s);
/* Answers what waits, once. */
void swarm_answer(struct swarm *s, int status, const struct err *e);
void swarm_manager_set(struct swarm *s, struct manager *m);

/* Listens, and takes whoever dials this node (swarm_door.c). */
int swarm_door_open(struct swarm *s, struct stream_listener **ret, struct err *e);
enum swarm_guest { GUEST_MANAGER = 1, GUEST_TAKER = 2 };
void swarm_door_expect(struct swarm *s, enum swarm_guest guest, bool expected);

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

/* A swarm that is founded on the state of another, or of its own earlier life. */
struct swarm_founding {
	struct store *store;      /* taken */
	uint64_t index, term;     /* that the state gets in the new log */
	struct swarm_state state; /* taken: the node's id and addresses, and `old_log` */
	bool beside;              /* a swarm of its own beside the one that the state is from */
};
/*
 * Nothing of the swarm runs, and s->changing is set; it stays so until `done`: 0 once this manager
 * leads; else nothing was changed on the disk unless the sentence says so, and nothing runs.
 */
void swarm_found(struct swarm *s, struct swarm_founding *f,
		 void (*done)(void *arg, const struct err *e), void *arg);

/* Managers of earlier lives of the swarm, and nodes that do not find it: swarm_call.c. */

/*
 * A manager says of which life of the swarm it is. 0, or the reason not to listen to it: it is of
 * one that has ended. If this node's own has, it follows; as a manager it gives way first, and
 * -ESTALE comes back, as all that runs is about to stop.
 */
int swarm_generation_judge(struct swarm *s, const struct generation *theirs,
			   const struct session_manager *managers, size_t n, struct err *e);
/* An accepted STREAM_CALL. */
int swarm_called(struct swarm *s, struct stream *stream, const struct stream_peer *peer,
		 struct err *e);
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
void swarm_cert_ask(struct swarm *s);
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
void swarm_role_doubted(struct swarm *s, const char *why);
/* A session has opened: questions that waited for one can be asked. */
void swarm_role_connected(struct swarm *s);
/* A manager has refused a session for good. */
void swarm_role_refused(struct swarm *s, const struct err *why);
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
