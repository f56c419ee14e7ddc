/*
 * The data key file, and secrets that are encrypted under an unlock key. See seal.h.
 *
 * The file is one line: "shoal-data-key FORMAT plain <hex>" or "shoal-data-key FORMAT sealed
 * <hex>". In the second form, the hex is a record encrypted with the unlock key as its data key.
 * Format 1 holds a key that was never replaced. Format 2 holds a key and its predecessors, newest
 * first, each as a u8 key number and the key.
 */
#include "base/crypt/seal_impl.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/id.h"
#include "base/limits/swarm/autolock.h"
#include "base/mem.h"

#define KEY_FILE_SINGLE "shoal-data-key 1 "
#define KEY_FILE_NUMBERED "shoal-data-key 2 "
#define KEY_FILE_PLAIN "plain "
#define KEY_FILE_SEALED "sealed "
#define KEY_PURPOSE "shoal data key"
#define NUMBERED_LEN (1 + SEAL_KEY_LEN)
#define KEYS_MAX (LIMIT_SEAL_KEYS * NUMBERED_LEN)
#define KEY_FILE_MAX (64 + 2 * (KEYS_MAX + SEAL_OVERHEAD))

static int hex_add(const uint8_t *p, size_t n, struct buf *ret)
{
	char *hex = secret_new(2 * n + 1);
	int rc;

	hex_encode(p, n, hex);
	rc = buf_adds(ret, hex);
	secret_free(hex, 2 * n + 1);
	return rc;
}

static int hex_read(const char *hex, struct buf *ret)
{
	size_t n = strlen(hex) / 2;
	uint8_t *bytes = secret_new(n + 1);
	int rc = hex_decode(hex, bytes, n);

	if (rc == 0)
		rc = buf_add(ret, bytes, n);
	secret_free(bytes, n + 1);
	return rc;
}

static int unlock_sealer(const uint8_t *unlock, struct sealer **ret, struct err *e)
{
	struct seal_key *key = seal_key_from(unlock);
	int rc = sealer_new(key, ret, e);

	seal_key_unref(key);
	return rc;
}

int seal_wrap(const uint8_t *unlock, const char *purpose, const void *p, size_t n, struct buf *ret,
	      struct err *e)
{
	auto_free uint8_t *record = xmalloc(n + SEAL_OVERHEAD);
	struct sealer *s = NULL;
	int rc = unlock_sealer(unlock, &s, e);

	if (rc < 0)
		return rc;
	rc = seal_record(s, purpose, strlen(purpose) + 1, p, n, record);
	sealer_free(s);
	if (rc == 0)
		rc = hex_add(record, n + SEAL_OVERHEAD, ret);
	return rc < 0 ? err_code(e, rc, "cannot encrypt a key with the unlock key") : 0;
}

int seal_unwrap(const uint8_t *unlock, const char *purpose, const char *hex, struct buf *ret,
		struct err *e)
{
	auto_buf record = BUF_INIT(ret->max + SEAL_OVERHEAD);
	struct sealer *s = NULL;
	uint8_t *plain;
	size_t n;
	int rc;

	if (hex_read(hex, &record) < 0 || record.len <= SEAL_OVERHEAD)
		return err_set(e, -EBADMSG, "the encrypted key is damaged");
	if (!unlock)
		return err_set(e, -ENOKEY,
			       "Swarm is encrypted and needs to be unlocked before it can be used");
	rc = unlock_sealer(unlock, &s, e);
	if (rc < 0)
		return rc;
	n = record.len - SEAL_OVERHEAD;
	plain = secret_new(n);
	if (seal_open(s, purpose, strlen(purpose) + 1, record.p, record.len, plain) < 0)
		rc = err_set(e, -ENOKEY, "incorrect unlock key");
	else if (buf_add(ret, plain, n) < 0)
		rc = err_set(e, -EBADMSG, "the encrypted key is too long");
	secret_free(plain, n);
	sealer_free(s);
	return rc;
}

int seal_key_store(const struct seal_key *k, int dirfd, const char *name, const uint8_t *unlock,
		   struct err *e)
{
	bool numbered = k->predecessor || k->number != SEAL_FIRST_NUMBER;
	auto_buf keys = BUF_SECRET(KEYS_MAX), text = BUF_SECRET(KEY_FILE_MAX);
	int rc;

	for (; k; k = k->predecessor) {
		if (numbered)
			(void)buf_add(&keys, &k->number, 1);
		(void)buf_add(&keys, k->bytes, SEAL_KEY_LEN);
	}
	(void)buf_adds(&text, numbered ? KEY_FILE_NUMBERED : KEY_FILE_SINGLE);
	(void)buf_adds(&text, unlock ? KEY_FILE_SEALED : KEY_FILE_PLAIN);
	if (!unlock)
		(void)hex_add((const uint8_t *)keys.p, keys.len, &text);
	else if ((rc = seal_wrap(unlock, KEY_PURPOSE, keys.p, keys.len, &text, e)) < 0)
		return rc;
	(void)buf_addc(&text, '\n');
	rc = buf_status(&keys) < 0 ? buf_status(&keys) : buf_status(&text);
	if (rc == 0)
		rc = file_write_atomic(dirfd, name, text.p, text.len, 0600);
	return rc < 0 ? err_code(e, rc, "cannot write the data key to %s", name) : 0;
}

/* Reads the file into `text` (NUL-terminated, without its newline). */
static int key_file_read(int dirfd, const char *name, char *text, struct err *e)
{
	auto_close int fd = openat(dirfd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	struct stat st;
	ssize_t n;

	if (fd < 0)
		return err_sys(e, "cannot open the data key %s", name);
	if (fstat(fd, &st) < 0)
		return err_sys(e, "cannot stat the data key %s", name);
	if (!S_ISREG(st.st_mode) || (st.st_mode & 077) || st.st_uid != geteuid())
		return err_set(e, -EPERM,
			       "the data key %s can be read by others: its mode must be 0600 and "
			       "its owner uid %u",
			       name, (unsigned)geteuid());
	do
		n = read(fd, text, KEY_FILE_MAX - 1);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return err_sys(e, "cannot read the data key %s", name);
	text[n] = '\0';
	if (n == 0 || text[n - 1] != '\n')
		return err_set(e, -EBADMSG, "the data key %s is damaged", name);
	text[n - 1] = '\0';
	return 0;
}

static const char *after(const char *text, const char *prefix)
{
	size_t n = strlen(prefix);

	return text && strncmp(text, prefix, n) == 0 ? text + n : NULL;
}

/* Returns the key that the file's decrypted contents describe, or NULL if they are malformed. */
static struct seal_key *keys_decode(const uint8_t *p, size_t n, bool numbered)
{
	struct seal_key *newest = NULL;

	if (!numbered)
		return n == SEAL_KEY_LEN ? seal_key_from(p) : NULL;
	if (n % NUMBERED_LEN != 0)
		return NULL;
	for (; n > 0; n -= NUMBERED_LEN) {
		const uint8_t *entry = p + n - NUMBERED_LEN;
		struct seal_key *k;

		if (entry[0] == 0) {
			seal_key_unref(newest);
			return NULL;
		}
		k = seal_key_from(entry + 1);
		k->number = entry[0];
		k->predecessor = newest;
		newest = k;
	}
	return newest;
}

static int key_parse(const char *text, const char *name, const uint8_t *unlock,
		     struct seal_key **ret, struct err *e)
{
	const char *numbered = after(text, KEY_FILE_NUMBERED);
	const char *rest = numbered ? numbered : after(text, KEY_FILE_SINGLE);
	const char *plain = after(rest, KEY_FILE_PLAIN), *sealed = after(rest, KEY_FILE_SEALED);
	auto_buf keys = BUF_SECRET(KEYS_MAX);
	struct seal_key *k = NULL;
	int rc = plain ? hex_read(plain, &keys) : -EBADMSG;

	if (sealed)
		rc = seal_unwrap(unlock, KEY_PURPOSE, sealed, &keys, e);
	if (rc == -ENOKEY || rc == -EIO)
		return rc;
	if (rc == 0)
		k = keys_decode((const uint8_t *)keys.p, keys.len, numbered != NULL);
	if (!k)
		return err_set(e, -EBADMSG, "the data key %s is damaged", name);
	*ret = k;
	return 0;
}

int seal_key_load(int dirfd, const char *name, const uint8_t *unlock, struct seal_key **ret,
		  struct err *e)
{
	char *text = secret_new(KEY_FILE_MAX);
	int rc = key_file_read(dirfd, name, text, e);

	if (rc == 0)
		rc = key_parse(text, name, unlock, ret, e);
	secret_free(text, KEY_FILE_MAX);
	return rc;
}
