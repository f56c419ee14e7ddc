/*
 * Reading, writing and rewrapping the node's key files. See swarm_keys.h.
 *
 * Several files cannot be replaced at once. A change from one unlock key to another therefore
 * begins by storing the old one under the new one in BEFORE_FILE, so that the new key opens every
 * mixture of files that a crash can leave.
 */
#include "node/state/swarm_keys.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/limits/swarm/autolock.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/state/swarm_state.h"

#define IDENTITY_FILE "identity.pem"
#define RAFT_KEY_FILE "raft.key"
#define BEFORE_FILE "unlock.before"
#define PLAIN_BEGIN "-----BEGIN PRIVATE KEY-----"
/* Releases without autolock find no key in such a file, and so start nothing. */
#define WRAPPED_BEGIN "-----BEGIN SHOAL WRAPPED KEY-----\n"
#define WRAPPED_END "\n-----END SHOAL WRAPPED KEY-----\n"
#define IDENTITY_PURPOSE "shoal node key"
#define BEFORE_PURPOSE "shoal previous unlock key"

/* Copies a key into exactly SEAL_KEY_LEN bytes, whatever length another node has sent. */
static void key_set(struct bytes *dst, const void *p, size_t n)
{
	struct bytes old = *dst;

	*dst = (struct bytes){0};
	if (n) {
		*dst = (struct bytes){secret_new(SEAL_KEY_LEN), SEAL_KEY_LEN};
		memcpy(dst->p, p, MIN_OF(n, (size_t)SEAL_KEY_LEN));
	}
	secret_free(old.p, old.n);
}

void swarm_wrap_done(struct swarm_wrap *w)
{
	swarm_wrap_copy(w, &(struct swarm_wrap){0});
}

void swarm_wrap_copy(struct swarm_wrap *dst, const struct swarm_wrap *src)
{
	key_set(&dst->key, src->key.p, src->key.n);
	key_set(&dst->before, src->before.p, src->before.n);
	dst->pending = src->pending;
}

void swarm_wrap_set(struct swarm_wrap *w, const struct bytes *key)
{
	key_set(&w->key, key->p, key->n);
}

/*
 * ---- One file ----
 *
 * The functions that open a key return 0 if it is stored as `w` requires, OUTDATED if it is
 * readable but stored otherwise, or a negative errno.
 */

#define OUTDATED 1

static int identity_unwrap(char *hex, const struct swarm_wrap *w, struct buf *ret, struct err *e)
{
	char *end = strstr(hex, WRAPPED_END);
	int rc;

	if (!end)
		return err_set(e, -EBADMSG, "the encrypted key is damaged");
	*end = '\0';
	rc = seal_unwrap(w->key.p, IDENTITY_PURPOSE, hex, ret, e);
	if (rc != -ENOKEY || !w->before.n)
		return rc;
	rc = seal_unwrap(w->before.p, IDENTITY_PURPOSE, hex, ret, e);
	return rc < 0 ? rc : OUTDATED;
}

/* The certificate and key share one file, in that order, so that they are replaced together. */
static int identity_open(int dirfd, const char *dir, const struct swarm_wrap *w, struct buf *cert,
			 struct buf *key, struct err *e)
{
	auto_buf text = BUF_SECRET(LIMIT_FILE_SMALL);
	int rc = file_read_at(dirfd, IDENTITY_FILE, &text);
	char *plain, *wrapped, *at;

	if (rc == -ENOENT) /* -ENOENT would mean that the node is not in a swarm */
		return err_set(e, -EBADMSG, "%s/" IDENTITY_FILE " is missing", dir);
	if (rc < 0)
		return err_code(e, rc, "cannot read %s/" IDENTITY_FILE, dir);
	plain = text.len ? strstr(text.p, PLAIN_BEGIN) : NULL;
	wrapped = text.len ? strstr(text.p, WRAPPED_BEGIN) : NULL;
	at = plain ? plain : wrapped;
	if (!at || at == text.p)
		return err_set(e, -EBADMSG,
			       "%s/" IDENTITY_FILE " does not contain a certificate and key", dir);
	(void)buf_add(cert, text.p, (size_t)(at - text.p));
	if (plain) {
		(void)buf_adds(key, plain);
		return w->key.n ? OUTDATED : 0;
	}
	rc = identity_unwrap(wrapped + strlen(WRAPPED_BEGIN), w, key, e);
	if (rc < 0)
		(void)err_wrap(e, "%s/" IDENTITY_FILE, dir);
	return rc;
}

int swarm_identity_load(int dirfd, const char *dir, const struct swarm_wrap *w, char **ret_cert,
			char **ret_key, struct err *e)
{
	auto_buf cert = BUF_INIT(LIMIT_FILE_SMALL), key = BUF_SECRET(LIMIT_FILE_SMALL);
	int rc = identity_open(dirfd, dir, w, &cert, &key, e);

	if (rc >= 0 || rc == -ENOKEY)
		*ret_cert = buf_take(&cert);
	if (rc < 0)
		return rc;
	*ret_key = buf_take(&key);
	return 0;
}

int swarm_identity_store(int dirfd, const char *dir, const struct swarm_wrap *w, const char *cert,
			 const char *key, struct err *e)
{
	auto_buf text = BUF_SECRET(LIMIT_FILE_SMALL);
	int rc;

	(void)buf_adds(&text, cert);
	if (w->key.n) {
		(void)buf_adds(&text, WRAPPED_BEGIN);
		rc = seal_wrap(w->key.p, IDENTITY_PURPOSE, key, strlen(key), &text, e);
		if (rc < 0)
			return rc;
	}
	rc = buf_adds(&text, w->key.n ? WRAPPED_END : key);
	if (rc == 0)
		rc = file_write_atomic(dirfd, IDENTITY_FILE, text.p, text.len, 0600);
	return rc < 0 ? err_code(e, rc, "cannot write %s/" IDENTITY_FILE, dir) : 0;
}

static int raft_key_open(int dirfd, const char *name, const struct swarm_wrap *w,
			 struct seal_key **ret, struct err *e)
{
	struct err why = ERR_INIT;
	int rc = seal_key_load(dirfd, name, NULL, ret, &why);

	if (rc == 0)
		return w->key.n ? OUTDATED : 0;
	if (rc == -ENOKEY && w->key.n)
		rc = seal_key_load(dirfd, name, w->key.p, ret, &why);
	if (rc == -ENOKEY && w->before.n &&
	    (rc = seal_key_load(dirfd, name, w->before.p, ret, &why)) == 0)
		return OUTDATED;
	if (rc == -ENOKEY)
		return err_set(e, rc, "the data key %s is damaged or has another unlock key", name);
	return rc < 0 ? err_set(e, rc, "%s", why.msg) : 0;
}

int swarm_raft_key_store(const char *dir, const struct swarm_wrap *w, const struct seal_key *key,
			 struct err *e)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return err_sys(e, "cannot open %s", dir);
	return seal_key_store(key, fd, RAFT_KEY_FILE, w->key.p, e);
}

int swarm_raft_key_load(const char *dir, const struct swarm_wrap *w, struct seal_key **ret,
			struct err *e)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct err why = ERR_INIT;
	struct seal_key *key;
	int rc;

	if (fd < 0)
		return err_sys(e, "cannot open %s", dir);
	rc = raft_key_open(fd, RAFT_KEY_FILE, w, ret, &why);
	if (rc != -ENOENT)
		return rc < 0 ? err_set(e, rc, "%s", why.msg) : 0;
	key = seal_key_new();
	rc = swarm_raft_key_store(dir, w, key, e);
	if (rc == 0)
		*ret = TAKE_PTR(key);
	seal_key_unref(key);
	return rc;
}

/* ---- Unlocking ---- */

/* Returns whether a file that the node needs is wrapped with a key that is not in `w`. */
static bool needs_another_key(int dirfd, const char *dir, bool uses_log, const struct swarm_wrap *w)
{
	auto_buf cert = BUF_INIT(LIMIT_FILE_SMALL), key = BUF_SECRET(LIMIT_FILE_SMALL);
	struct seal_key *raft_key = NULL;
	bool locked =
		identity_open(dirfd, dir, w, &cert, &key, NULL) == -ENOKEY ||
		(uses_log && raft_key_open(dirfd, RAFT_KEY_FILE, w, &raft_key, NULL) == -ENOKEY);

	seal_key_unref(raft_key);
	return locked;
}

bool swarm_keys_are_locked(const char *dir, bool uses_log)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd >= 0 && needs_another_key(fd, dir, uses_log, &(struct swarm_wrap){0});
}

static void before_load(int dirfd, struct swarm_wrap *w)
{
	auto_buf hex = BUF_INIT(LIMIT_FILE_SMALL), key = BUF_SECRET(SEAL_KEY_LEN);

	if (file_read_at(dirfd, BEFORE_FILE, &hex) == 0 &&
	    seal_unwrap(w->key.p, BEFORE_PURPOSE, buf_text(&hex), &key, NULL) == 0 &&
	    key.len == SEAL_KEY_LEN)
		key_set(&w->before, key.p, key.len);
}

/*
 * A file with a flipped bit cannot be told from one with another key. The key that opens raft.key
 * is therefore always accepted, since a recovery can rebuild identity.pem from the log. So is the
 * key that opens identity.pem, unless an interrupted change explains why the files differ.
 */
static bool key_fits(int dirfd, const char *dir, bool uses_log, const struct swarm_wrap *w)
{
	auto_buf cert = BUF_INIT(LIMIT_FILE_SMALL), key = BUF_SECRET(LIMIT_FILE_SMALL);
	struct seal_key *raft_key = NULL;
	bool opens_log = uses_log && raft_key_open(dirfd, RAFT_KEY_FILE, w, &raft_key, NULL) == 0;
	bool opens_identity = identity_open(dirfd, dir, w, &cert, &key, NULL) == 0;
	bool changing = faccessat(dirfd, BEFORE_FILE, F_OK, 0) == 0;

	seal_key_unref(raft_key);
	return opens_log || (opens_identity && !changing) ||
	       !needs_another_key(dirfd, dir, uses_log, w);
}

int swarm_keys_unlock(const char *dir, bool uses_log, const uint8_t *key, struct swarm_wrap *ret)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct swarm_wrap w = {.pending = true}; /* a crash may have interrupted a change */
	int rc = fd < 0 ? -errno : 0;

	key_set(&w.key, key, SEAL_KEY_LEN);
	if (rc == 0) {
		before_load(fd, &w);
		rc = key_fits(fd, dir, uses_log, &w) ? 0 : -ENOKEY;
	}
	if (rc == 0)
		swarm_wrap_copy(ret, &w);
	swarm_wrap_done(&w);
	return rc;
}

/* ---- Rewrapping ---- */

/* Returns true for a file that is missing or damaged, or that an earlier unlock key wraps. */
static bool is_unreadable(int rc)
{
	return rc == -ENOENT || rc == -ENOTDIR || rc == -EBADMSG || rc == -ENOKEY;
}

static int identity_rewrap(int dirfd, const char *dir, const struct swarm_wrap *w, struct err *e)
{
	auto_buf cert = BUF_INIT(LIMIT_FILE_SMALL), key = BUF_SECRET(LIMIT_FILE_SMALL);
	struct err why = ERR_INIT;
	int rc = identity_open(dirfd, dir, w, &cert, &key, &why);

	if (rc == OUTDATED)
		return swarm_identity_store(dirfd, dir, w, cert.p, key.p, e);
	return rc == 0 || is_unreadable(rc) ? 0 : err_set(e, rc, "%s", why.msg);
}

static int raft_key_rewrap(int dirfd, const char *name, const struct swarm_wrap *w, bool replace,
			   struct err *e)
{
	struct seal_key *key = NULL, *next = NULL;
	struct err why = ERR_INIT;
	int rc = raft_key_open(dirfd, name, w, &key, &why);

	if (rc == OUTDATED) {
		if (replace && !(next = seal_key_next(key)))
			log_warn("the Raft log keeps its encryption key, because it still needs %d "
				 "earlier ones; rotate the unlock key again later",
				 LIMIT_SEAL_KEYS - 1);
		rc = seal_key_store(next ? next : key, dirfd, name, w->key.p, &why);
	} else if (is_unreadable(rc)) {
		rc = 0;
	}
	seal_key_unref(next);
	seal_key_unref(key);
	return rc < 0 ? err_set(e, rc, "%s", why.msg) : 0;
}

int swarm_temporaries_remove(const char *dir, struct err *e)
{
	DIR *d = opendir(dir);
	const struct dirent *entry;
	int rc = 0;

	if (!d)
		return errno == ENOTDIR ? 0 : err_sys(e, "cannot read %s", dir);
	while (rc == 0 && (entry = readdir(d)))
		if (fnmatch("*.tmp", entry->d_name, 0) == 0)
			rc = dir_remove(dirfd(d), entry->d_name, e);
	(void)closedir(d);
	return rc;
}

static int is_archive(const struct dirent *entry)
{
	return strcmp(entry->d_name, SWARM_LOG_ASIDE) == 0 ||
	       fnmatch(SWARM_OLD_LOG "*", entry->d_name, 0) == 0;
}

static int archives_rewrap(int dirfd, const char *dir, const struct swarm_wrap *w, struct err *e)
{
	/* A log that is about to be archived already has a link to its key. */
	int rc = raft_key_rewrap(dirfd, "raft/" RAFT_KEY_FILE, w, false, e);
	struct dirent **v;
	int n = scandir(dir, &v, is_archive, alphasort);

	if (n < 0)
		return err_sys(e, "cannot read %s", dir);
	for (int i = 0; i < n; i++) {
		auto_free char *key = xasprintf("%s/" RAFT_KEY_FILE, v[i]->d_name);
		auto_free char *archive = xasprintf("%s/%s", dir, v[i]->d_name);

		if (rc == 0)
			rc = raft_key_rewrap(dirfd, key, w, false, e);
		if (rc == 0)
			rc = swarm_temporaries_remove(archive, e);
		free(v[i]);
	}
	free(v);
	return rc;
}

static int before_store(int dirfd, const char *dir, const struct swarm_wrap *w, struct err *e)
{
	auto_buf hex = BUF_INIT(LIMIT_FILE_SMALL);
	int rc = seal_wrap(w->key.p, BEFORE_PURPOSE, w->before.p, w->before.n, &hex, e);

	if (rc < 0)
		return rc;
	rc = file_write_atomic(dirfd, BEFORE_FILE, hex.p, hex.len, 0600);
	return rc < 0 ? err_code(e, rc, "cannot write %s/" BEFORE_FILE, dir) : 0;
}

/*
 * raft.key is wrapped first and unwrapped last. The node is therefore locked as long as any file is
 * wrapped, and finishes the change once it is unlocked.
 */
int swarm_keys_rewrap(const char *dir, const struct swarm_wrap *w, struct err *e)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = 0;

	if (fd < 0)
		return err_sys(e, "cannot open %s", dir);
	if (w->key.n && w->before.n)
		rc = before_store(fd, dir, w, e);
	if (rc == 0 && w->key.n)
		rc = raft_key_rewrap(fd, RAFT_KEY_FILE, w, true, e);
	if (rc == 0)
		rc = identity_rewrap(fd, dir, w, e);
	if (rc == 0)
		rc = archives_rewrap(fd, dir, w, e);
	if (rc == 0)
		rc = swarm_temporaries_remove(dir, e);
	if (rc == 0 && !w->key.n)
		rc = raft_key_rewrap(fd, RAFT_KEY_FILE, w, false, e);
	if (rc == 0 && ((unlinkat(fd, BEFORE_FILE, 0) < 0 && errno != ENOENT) || fsync(fd) < 0))
		return err_sys(e, "cannot remove %s/" BEFORE_FILE, dir);
	return rc;
}
