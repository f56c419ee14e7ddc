/*
 * The node's swarm state on disk.
 *
 * DATA_ROOT/swarm exists only while the node is in a swarm. It holds node.json (IDs, role and
 * addresses), identity.pem (certificate and key), roots.pem and, on a manager, the Raft log and its
 * encryption key. `dir` below is that directory.
 */
#pragma once

#include "base/crypt/tls.h"
#include "model/swarm/node.h"
#include "model/wire/session.h"
#include "node/state/swarm_keys.h"

#define SWARM_LOG_ASIDE "left"    /* directory of the log of a previous Raft ID */
#define SWARM_OLD_LOG "raft.old-" /* name prefix of an archived Raft log */

/* Whether the data path address is on this host. Earlier releases did not record that. */
enum data_addr_kind { DATA_ADDR_UNKNOWN, DATA_ADDR_LOCAL, DATA_ADDR_TRANSLATED };

struct swarm_state {
	char *node;
	char *cluster;
	enum node_role role;
	uint64_t raft_id;     /* managers only */
	uint64_t log_id;      /* Raft ID that owns the log on disk; 0: no log, or `raft_id` */
	char *listen_addr;    /* "IP:PORT" of the cluster port */
	char *advertise_addr; /* "IP:PORT" at which other nodes reach it */
	char *data_addr;      /* IP to which other nodes send overlay traffic */
	enum data_addr_kind data_kind;
	/*
	 * What the user gave for these three: an address or interface, with an optional port. If
	 * empty, the address follows the host's.
	 */
	char *listen_given, *advertise_given, *data_given;
	bool given_known; /* false: written by an older release that did not record them */
	uint32_t data_port;
	LIST_OF(struct session_manager) managers;
	uint64_t managers_version;    /* store version of the list; 0: unknown */
	uint64_t host;                /* host ID that the swarm last accepted for this node */
	bool removed;                 /* the managers have confirmed that this node was removed */
	bool forming;                 /* init has not completed; undone at the next start */
	bool tunnels_untested;        /* see struct node_description */
	struct generation generation; /* the newest generation that this node follows */
	char *old_log; /* during a log switch: the name under which the old log is archived */
	uint64_t unlock_version; /* version of the cluster object that `wrap` was taken from */
	struct swarm_wrap wrap;  /* not stored */
	/* Stored in the PEM files, not in node.json. */
	char *key;   /* PEM */
	char *cert;  /* PEM */
	char *roots; /* PEM */
};

void swarm_state_done(struct swarm_state *s);
/* Makes a deep copy, including the key and certificate. `ret` must be zeroed. */
void swarm_state_copy(struct swarm_state *ret, const struct swarm_state *s);
/*
 * Loads the state, after rolling back an interrupted init or finishing an interrupted leave.
 * Returns -ENOENT if this node is not in a swarm. `wrap` opens the node's key, and is not copied.
 */
int swarm_state_load(const char *dir, const struct swarm_wrap *wrap, struct swarm_state *ret,
		     struct err *e);
/*
 * Reads what is left after swarm_state_load() has failed. The result always has a node ID and a
 * role, and never a key or a certificate.
 */
void swarm_state_salvage(const char *dir, struct swarm_state *ret);
/* Replaces the list of managers in memory. */
void swarm_state_managers_set(struct swarm_state *s, const struct session_manager *v, size_t n,
			      uint64_t version);
/* Makes this node the only manager in that list. */
void swarm_state_sole_manager_set(struct swarm_state *s);
/* Writes all files. node.json goes last, because it commits the others. */
int swarm_state_store(const char *dir, const struct swarm_state *s, struct err *e);
/* Writes only node.json. */
int swarm_state_update(const char *dir, const struct swarm_state *s, struct err *e);
/*
 * Moves the Raft log and its key into the subdirectory "left", replacing any there, because this
 * node no longer has that Raft ID. Does nothing if there is no log, and can be repeated after a
 * crash.
 */
int swarm_state_log_aside(const char *dir, struct err *e);
bool swarm_state_log_is_aside(const char *dir);
/* Deletes the log that was set aside. The key goes first, which makes the log unreadable. */
int swarm_state_log_forget(const char *dir, struct err *e);
/* Removes the directory atomically. After a crash, swarm_state_load() deletes what remains. */
int swarm_state_remove(const char *dir, struct err *e);
/* Returns whether the directory may have a Raft log, including an archived one. */
bool swarm_state_has_log(const char *dir);
/*
 * Prepares the directory for a new membership. If it has node.json or a Raft log, it is renamed to
 * DIR.old-N, and only the newest LIMIT_OLD_STATES of those are kept. Anything else is removed.
 */
int swarm_state_set_aside(const char *dir, struct err *e);
/* Creates an empty DIR/raft.new for a new Raft log and returns its path. The caller frees *ret. */
int swarm_log_prepare(const char *dir, char **ret, struct err *e);
/*
 * Archives DIR/raft under the name s->old_log and, on a manager, moves the new log into its place.
 * node.json must already record old_log, so that the call is repeated after a crash.
 */
int swarm_log_switch(const char *dir, struct swarm_state *s, struct err *e);
/* Returns a name for archiving a log, from the time and the number of `g`. The caller frees it. */
char *swarm_log_archive_name(int64_t now_ns, const struct generation *g);
/* Builds the TLS identity for cluster streams from the PEM texts. The caller unrefs *ret. */
int swarm_state_identity(const struct swarm_state *s, struct tls_identity **ret, struct err *e);
