/*
 * The files in DATA_ROOT/swarm that hold keys.
 *
 * They are identity.pem, which has the node's certificate and key, and the raft.key of the Raft log
 * and of each archived log. With autolock, a manager "wraps" these keys: it stores them encrypted
 * under the swarm's unlock key. Each file shows whether it is wrapped, and is replaced atomically.
 * `dir` below is that directory.
 */
#pragma once

#include "base/crypt/seal.h"
#include "base/table/table.h"

/* The unlock keys of a node's files. They exist only in memory, and are empty without autolock. */
struct swarm_wrap {
	struct bytes key;    /* wraps everything that is written */
	struct bytes before; /* the previous key, while some files may still be wrapped with it */
	bool pending;        /* swarm_keys_rewrap() has yet to succeed */
};

void swarm_wrap_done(struct swarm_wrap *w);
/* Replaces `dst` with a deep copy of `src`. */
void swarm_wrap_copy(struct swarm_wrap *dst, const struct swarm_wrap *src);
/* Replaces w->key with a copy of `key`, which may be empty, and changes nothing else. */
void swarm_wrap_set(struct swarm_wrap *w, const struct bytes *key);

/*
 * Reads identity.pem as two PEM texts, which the caller frees. If the key is wrapped and `w` cannot
 * open it, returns -ENOKEY and only the certificate.
 */
int swarm_identity_load(int dirfd, const char *dir, const struct swarm_wrap *w, char **ret_cert,
			char **ret_key, struct err *e);
int swarm_identity_store(int dirfd, const char *dir, const struct swarm_wrap *w, const char *cert,
			 const char *key, struct err *e);

/* Loads the Raft log's key, creating it if there is none. The caller unrefs *ret. */
int swarm_raft_key_load(const char *dir, const struct swarm_wrap *w, struct seal_key **ret,
			struct err *e);
int swarm_raft_key_store(const char *dir, const struct swarm_wrap *w, const struct seal_key *key,
			 struct err *e);

/* Returns whether the node needs an unlock key. `uses_log` says that raft.key is in use. */
bool swarm_keys_are_locked(const char *dir, bool uses_log);
/* Fills `ret` if the UNLOCK_KEY_LEN bytes of `key` open the node's files, or returns -ENOKEY. */
int swarm_keys_unlock(const char *dir, bool uses_log, const uint8_t *key, struct swarm_wrap *ret);
/*
 * Wraps all keys with w->key, or stores them in the clear if that is empty. The Raft log gets a new
 * key whenever it gets a new unlock key. The call is idempotent, and if it is interrupted, one
 * unlock key still opens all files.
 */
int swarm_keys_rewrap(const char *dir, const struct swarm_wrap *w, struct err *e);
/* Deletes what interrupted writes have left in a directory, since it may be a key. */
int swarm_temporaries_remove(const char *dir, struct err *e);
