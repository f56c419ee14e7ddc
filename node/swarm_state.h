/*
 * What a node keeps of its swarm on disk: who it is, its key and certificates, where the managers
 * are. In DATA_ROOT/swarm, which exists only while the node is in a swarm. Called by
 * node/swarm.c.
 */
#pragma once

#include "base/crypt/tls.h"
#include "model/swarm/node.h"
#include "model/wire/session.h"

#define SWARM_OLD_LOG "raft.old-" /* how the name of a raft log begins that was put aside */

struct swarm_state {
	char *node;
	char *cluster;
	enum node_role role;
	uint64_t raft_id;     /* of a manager */
	uint64_t log_id;      /* the member whose log lies here; 0: none, or that of `raft_id` */
	char *listen_addr;    /* "IP:PORT" of a manager's cluster port */
	char *advertise_addr; /* "IP:PORT": where others reach it */
	char *data_addr;      /* of its tunnels */
	/*
	 * What the user named for them: an address or an interface, perhaps with a port; empty:
	 * nothing, so that they follow the host's own.
	 */
	char *listen_given, *advertise_given, *data_given;
	bool given_known; /* false: an earlier release wrote this, which did not keep it */
	uint32_t data_port;
	LIST_OF(struct session_manager) managers;
	uint64_t managers_version; /* of the store that the list is from; 0: unknown */
	uint64_t host;             /* the machine that the swarm last accepted as this node */
	bool removed;              /* the managers have confirmed that this node was removed */
	bool forming;              /* an init that has not been answered: it counts as not made */
	struct generation generation; /* of the swarm: the newest that this node has met */
	char *old_log; /* while a new raft log takes the place of this one: where it is put */
	/* In files of their own. */
	char *key;   /* PEM, in memory only while it is made or read */
	char *cert;  /* PEM */
	char *roots; /* PEM */
};

void swarm_state_done(struct swarm_state *s);
/* `ret` is zeroed; key and certificate go along. */
void swarm_state_copy(struct swarm_state *ret, const struct swarm_state *s);
/*
 * 0; -ENOENT: this node is in no swarm. An init or a leave that was cut short is undone, or carried
 * out, first.
 */
int swarm_state_load(const char *dir, struct swarm_state *ret, struct err *e);
/*
 * Reads what is left after swarm_state_load() has failed. The result always has a node ID and a
 * role, and never a key or a certificate.
 */
void swarm_state_salvage(const char *dir, struct swarm_state *ret);
/* Replaces the list of managers in memory. */
void swarm_state_managers_set(struct swarm_state *s, const struct session_manager *v, size_t n,
			      uint64_t version);
/* Writes everything, key and certificate first and node.json last: it makes the rest count. */
int swarm_state_store(const char *dir, const struct swarm_state *s, struct err *e);
/* node.json alone: the managers have moved. */
int swarm_state_update(const char *dir, const struct swarm_state *s, struct err *e);
/*
 * The raft log and its key leave their places for the folder "left" beside them, where they lie as
 * they did: this node is not that member any more. What was aside before goes. Nothing happens when
 * there is no log. It may be called again after a crash in the middle.
 */
int swarm_state_log_aside(const char *dir, struct err *e);
bool swarm_state_log_is_aside(const char *dir);
/* The key goes first, without which the log says nothing. */
int swarm_state_log_forget(const char *dir, struct err *e);
/* The node has left: all of it goes at one moment, though a crash may delay what is on the disk. */
int swarm_state_remove(const char *dir, struct err *e);
/*
 * A folder for a raft log that is made beside the present one, DIR/raft.new: empty, whatever an
 * earlier attempt has left there.
 */
int swarm_log_prepare(const char *dir, char **ret, struct err *e);
/*
 * It takes the place of DIR/raft, which is put aside as DIR/s->old_log; of a worker there is no new
 * one. node.json has to say so already: after a crash on the way it is called again, and goes on
 * from there.
 */
int swarm_log_switch(const char *dir, struct swarm_state *s, struct err *e);
/* The name for a log that is put aside now, as `g` has begun. Free with free(). */
char *swarm_log_old(int64_t now_ns, const struct generation *g);
/* The identity for cluster streams from the PEM texts. */
int swarm_state_identity(const struct swarm_state *s, struct tls_identity **ret, struct err *e);
