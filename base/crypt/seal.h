/*
 * Encryption at rest with AES-256-GCM.
 *
 * Raft entries and snapshots are encrypted ("sealed") under a data key that each manager generates
 * for itself.
 *
 * An encrypted record consists of a 24-byte header (u8 version, u8 key number, u16 zero, 12-byte
 * salt, u64 counter), the ciphertext, which is as long as the plaintext, and a 16-byte tag. The
 * overhead of 40 bytes preserves padding to a multiple of 8. The header and the caller's associated
 * data are authenticated.
 *
 * A record's key is derived from the data key and the salt with HKDF-SHA-256. Each sealer picks a
 * random salt and uses a counter as the nonce. Nonces therefore never repeat under one key, even
 * across restarts and threads.
 *
 * The data key is stored in a file of mode 0600 in the manager's directory, either in the clear or
 * encrypted under an unlock key.
 *
 * A data key can be replaced. Its successor has the next key number and refers to it as a
 * predecessor, so that existing records stay readable until they have been rewritten.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

#define SEAL_KEY_LEN 32
#define SEAL_OVERHEAD 40

struct seal_key; /* an immutable data key in locked memory, with an atomic reference count */
struct sealer;   /* cipher state for a data key, for one thread at a time */

/* Generates a random key. Never fails. */
struct seal_key *seal_key_new(void);
/* Creates a key from a copy of SEAL_KEY_LEN bytes. */
struct seal_key *seal_key_from(const uint8_t *bytes);
struct seal_key *seal_key_ref(struct seal_key *k);
void seal_key_unref(struct seal_key *k);

/*
 * Generates a successor, which also decrypts everything that `k` does. Returns NULL if that would
 * take more than LIMIT_SEAL_KEYS keys.
 */
struct seal_key *seal_key_next(struct seal_key *k);
/* Returns a copy of `k` without its predecessors. */
struct seal_key *seal_key_alone(const struct seal_key *k);
bool seal_key_has_predecessor(const struct seal_key *k);
/* Returns whether both encrypt with the same key. Predecessors are not compared. */
bool seal_key_equal(const struct seal_key *a, const struct seal_key *b);

/*
 * Reads the data key from the file `name` in `dirfd`. `unlock` is SEAL_KEY_LEN bytes or NULL.
 * Returns 0, -ENOENT, -ENOKEY if the file is encrypted and `unlock` is missing or wrong, -EBADMSG
 * if it is corrupt, or -EPERM if other users can access it.
 */
int seal_key_load(int dirfd, const char *name, const uint8_t *unlock, struct seal_key **ret,
		  struct err *e);
/* Writes the key atomically, encrypted under `unlock` unless that is NULL. Returns 0 or -errno. */
int seal_key_store(const struct seal_key *k, int dirfd, const char *name, const uint8_t *unlock,
		   struct err *e);

/*
 * Appends a small secret to `ret` as hex, encrypted under the SEAL_KEY_LEN bytes of `unlock` and
 * bound to `purpose`. Returns 0 or -errno.
 */
int seal_wrap(const uint8_t *unlock, const char *purpose, const void *p, size_t n, struct buf *ret,
	      struct err *e);
/*
 * Reverses seal_wrap(), and appends the secret to `ret`. Returns 0, -EBADMSG if `hex` is malformed,
 * or -ENOKEY if `unlock` is NULL or wrong.
 */
int seal_unwrap(const uint8_t *unlock, const char *purpose, const char *hex, struct buf *ret,
		struct err *e);

/* Creates a sealer. Each thread needs its own. Returns 0 or -EIO. */
int sealer_new(struct seal_key *k, struct sealer **ret, struct err *e);
void sealer_free(struct sealer *s);

/*
 * Encrypts `n` bytes into `ret`, which must hold n + SEAL_OVERHEAD bytes and not overlap the input.
 * The associated data `ad`, such as an entry's term and index, is not stored and must be supplied
 * again to decrypt. Returns 0, -EMSGSIZE above 1 GiB, or -EIO.
 */
int seal_record(struct sealer *s, const void *ad, size_t ad_len, const void *plain, size_t n,
		uint8_t *ret);
/*
 * Decrypts a record of `n` bytes into `ret`, which must hold n - SEAL_OVERHEAD bytes. `ret` may be
 * `encrypted` + SEAL_HEADER but must not overlap the input otherwise. Returns -EBADMSG and leaves
 * no plaintext in `ret` if the record, the key or `ad` is wrong.
 */
int seal_open(struct sealer *s, const void *ad, size_t ad_len, const void *encrypted, size_t n,
	      uint8_t *ret);

#define SEAL_HEADER 24
