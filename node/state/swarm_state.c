/*
 * The node's swarm state on disk.
 *
 * Files are replaced atomically and in an order that is safe against crashes. See swarm_state.h.
 */
#include "node/state/swarm_state.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/file_guard.h"
#include "base/fs/lookup.h"
#include "base/id.h"
#include "base/limits/daemon.h"
#include "base/log.h"
#include "base/mem.h"

#define T struct session_manager
static const struct field saved_manager_fields[] = {
	FIELD_STR(T, 0, node, "NodeID", 0),
	FIELD_STR(T, 0, addr, "Addr", 0),
};
#undef T
static const struct table saved_manager_table = {
	.name = "saved_manager",
	.fields = saved_manager_fields,
	.n_fields = ARRAY_LEN(saved_manager_fields),
	.size = sizeof(struct session_manager),
};

#define GONE ".gone" /* suffix of the directory while it is being deleted */

static const char *const role_names[] = {"worker", "manager"};
static const char *const data_kind_names[] = {"unknown", "local", "translated"};

#define T struct swarm_state
static const struct field swarm_state_fields[] = {
	FIELD_STR(T, 0, node, "NodeID", FIELD_REQUIRED),
	FIELD_STR(T, 0, cluster, "ClusterID", FIELD_REQUIRED),
	FIELD_ENUM(T, 0, role, "Role", 0, role_names),
	FIELD_U64(T, 0, raft_id, "RaftID", 0),
	FIELD_U64(T, 0, log_id, "LogID", 0),
	FIELD_STR(T, 0, listen_addr, "ListenAddr", 0),
	FIELD_STR(T, 0, advertise_addr, "AdvertiseAddr", 0),
	FIELD_STR(T, 0, data_addr, "DataAddr", 0),
	FIELD_ENUM(T, 0, data_kind, "DataKind", 0, data_kind_names),
	FIELD_STR(T, 0, listen_given, "ListenGiven", 0),
	FIELD_STR(T, 0, advertise_given, "AdvertiseGiven", 0),
	FIELD_STR(T, 0, data_given, "DataGiven", 0),
	FIELD_BOOL(T, 0, given_known, "GivenKnown", 0),
	FIELD_U32(T, 0, data_port, "DataPort", 0),
	{.json = "Managers",
	 .offset = offsetof(T, managers),
	 .type = FIELD_TYPE_LIST,
	 .sub = &saved_manager_table},
	FIELD_U64(T, 0, managers_version, "ManagersVersion", FIELD_OMIT),
	FIELD_U64(T, 0, host, "Host", FIELD_OMIT),
	FIELD_BOOL(T, 0, removed, "Removed", FIELD_OMIT),
	FIELD_BOOL(T, 0, forming, "Forming", FIELD_OMIT),
	FIELD_BOOL(T, 0, tunnels_untested, "TunnelsUntested", FIELD_OMIT),
	FIELD_OBJ(T, 0, generation, "Generation", 0, generation),
	FIELD_STR(T, 0, old_log, "OldLog", FIELD_OMIT),
	FIELD_U64(T, 0, unlock_version, "UnlockKeyVersion", FIELD_OMIT),
	FIELD_BYTES(T, 0, wrap.key, NULL, FIELD_SECRET),
	FIELD_BYTES(T, 0, wrap.before, NULL, FIELD_SECRET),
	FIELD_BOOL(T, 0, wrap.pending, NULL, 0),
	FIELD_STR(T, 0, key, NULL, FIELD_SECRET),
	FIELD_STR(T, 0, cert, NULL, 0),
	FIELD_STR(T, 0, roots, NULL, 0),
};
#undef T
static TABLE_DEFINE(swarm_state, swarm_state_fields);

void swarm_state_done(struct swarm_state *s)
{
	table_done(&swarm_state_table, s);
}

void swarm_state_copy(struct swarm_state *ret, const struct swarm_state *s)
{
	table_copy(&swarm_state_table, ret, s);
}

void swarm_state_managers_set(struct swarm_state *s, const struct session_manager *v, size_t n,
			      uint64_t version)
{
	LIST_EACH (m, &s->managers)
		table_done(&session_manager_table, m);
	s->managers.n = 0;
	for (size_t i = 0; i < n; i++)
		if (v[i].node && v[i].addr)
			table_copy(&session_manager_table, LIST_ADD(&s->managers), &v[i]);
	s->managers_version = version;
}

void swarm_state_sole_manager_set(struct swarm_state *s)
{
	const struct session_manager self = {.node = s->node, .addr = s->advertise_addr};

	swarm_state_managers_set(s, &self, 1, 0);
}

static int dir_open(const char *dir, struct err *e)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 ? err_sys(e, "cannot open %s", dir) : fd;
}

static int text_load(int dirfd, const char *dir, const char *name, char **ret, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_FILE_SMALL);
	int rc = file_read_at(dirfd, name, &text);

	if (rc == -ENOENT) /* -ENOENT would mean that the node is not in a swarm */
		return err_set(e, -EBADMSG, "%s/%s is missing", dir, name);
	if (rc < 0)
		return err_code(e, rc, "cannot read %s/%s", dir, name);
	*ret = buf_take(&text);
	return 0;
}

/* Deletes the remains of an interrupted swarm_state_remove(). */
static int gone_remove(const char *dir, struct err *e)
{
	auto_free char *gone = xasprintf("%s" GONE, dir);

	return access(gone, F_OK) < 0 && errno == ENOENT ? 0 : dir_remove(AT_FDCWD, gone, e);
}

static int identity_check(const char *dir, const struct swarm_state *s, struct err *e)
{
	struct tls_identity *identity = NULL;

	if (swarm_state_identity(s, &identity, e) < 0)
		return err_wrap(e, "%s/identity.pem or roots.pem", dir);
	tls_identity_unref(identity);
	return 0;
}

static int state_read(const char *dir, const struct swarm_wrap *wrap, struct swarm_state *ret,
		      struct err *e)
{
	auto_buf json = BUF_INIT(LIMIT_FILE_SMALL);
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc;

	if (fd < 0 && errno == ENOENT)
		return -ENOENT;
	if (fd < 0)
		return err_sys(e, "cannot open %s", dir);
	rc = file_read_at(fd, "node.json", &json);
	if (rc == -ENOENT)
		return -ENOENT; /* an interrupted join */
	if (rc < 0)
		return err_code(e, rc, "cannot read %s/node.json", dir);
	rc = json_read(&swarm_state_table, buf_text(&json), json.len, ret, e);
	if (rc < 0)
		return err_wrap(e, "%s/node.json", dir);
	if (ret->forming) /* it is rolled back, for which no unlock key is needed */
		return 0;
	rc = swarm_identity_load(fd, dir, wrap, &ret->cert, &ret->key, e);
	if (rc == 0)
		rc = text_load(fd, dir, "roots.pem", &ret->roots, e);
	if (rc == 0)
		rc = identity_check(dir, ret, e);
	if (rc < 0)
		swarm_state_done(ret);
	return rc;
}

/*
 * Removes what an interrupted write or leave has left. Without node.json, also removes the files of
 * an interrupted init or join, unless there is a Raft log. The next start retries after a failure.
 */
static void stale_files_remove(const char *dir, bool no_state)
{
	bool all = no_state && access(dir, F_OK) == 0 && !swarm_state_has_log(dir);
	struct err e = ERR_INIT;

	if ((all ? swarm_state_remove(dir, &e) : gone_remove(dir, &e)) < 0 ||
	    (!no_state && swarm_temporaries_remove(dir, &e) < 0))
		log_warn("cannot clean up after an interrupted swarm command: %s", e.msg);
}

int swarm_state_load(const char *dir, const struct swarm_wrap *wrap, struct swarm_state *ret,
		     struct err *e)
{
	int rc = state_read(dir, wrap, ret, e);

	/* A failure to clean up, as on a read-only disk, must not make the state look damaged. */
	stale_files_remove(dir, rc == -ENOENT);
	if (rc < 0 || !ret->forming)
		return rc;
	swarm_state_done(ret);
	rc = swarm_state_remove(dir, e);
	return rc < 0 ? rc : -ENOENT;
}

/* Returns the node ID from the certificate, or a random one if that is unreadable too. */
static char *node_id_salvage(int dirfd, const char *dir)
{
	struct swarm_state found = {0};
	char id[ID_CLUSTER_LEN + 1];
	auto_cert *cert = NULL;

	(void)swarm_identity_load(dirfd, dir, &found.wrap, &found.cert, &found.key, NULL);
	if (found.cert)
		(void)cert_read(found.cert, strlen(found.cert), &cert, NULL);
	swarm_state_done(&found);
	if (cert && strlen(cert_info(cert)->common_name) == ID_CLUSTER_LEN)
		return xstrdup(cert_info(cert)->common_name);
	id_cluster(id);
	return xstrdup(id);
}

void swarm_state_salvage(const char *dir, struct swarm_state *ret)
{
	auto_buf json = BUF_INIT(LIMIT_FILE_SMALL);
	auto_close int fd = dir_open(dir, NULL);

	if (file_read_at(fd, "node.json", &json) == 0 &&
	    json_read(&swarm_state_table, buf_text(&json), json.len, ret, NULL) == 0)
		return;
	ret->node = node_id_salvage(fd, dir);
	ret->role = faccessat(fd, "raft", F_OK, 0) == 0 ? ROLE_MANAGER : ROLE_WORKER;
}

static int text_store(int dirfd, const char *dir, const char *name, const char *text, mode_t mode,
		      struct err *e)
{
	int rc = file_write_atomic(dirfd, name, text, strlen(text), mode);

	return rc < 0 ? err_code(e, rc, "cannot write %s/%s", dir, name) : 0;
}

int swarm_state_update(const char *dir, const struct swarm_state *s, struct err *e)
{
	auto_buf json = BUF_INIT(LIMIT_FILE_SMALL);
	auto_close int fd = dir_open(dir, e);

	if (fd < 0)
		return fd;
	if (json_write(&swarm_state_table, s, &json) < 0)
		return err_set(e, -EMSGSIZE, "the node's state is too large to be stored");
	return text_store(fd, dir, "node.json", buf_text(&json), 0600, e);
}

int swarm_state_store(const char *dir, const struct swarm_state *s, struct err *e)
{
	auto_close int fd = -1;
	int rc = dir_make(dir, 0700, e);

	if (rc < 0)
		return rc;
	fd = dir_open(dir, e);
	if (fd < 0)
		return fd;
	if (s->wrap.pending) /* or one unlock key might not open both the identity and the log */
		rc = swarm_keys_rewrap(dir, &s->wrap, e);
	if (rc == 0)
		rc = swarm_identity_store(fd, dir, &s->wrap, s->cert, s->key, e);
	if (rc == 0)
		rc = text_store(fd, dir, "roots.pem", s->roots, 0644, e);
	return rc < 0 ? rc : swarm_state_update(dir, s, e);
}

/* Moves `name` into SWARM_LOG_ASIDE. Returns 1, 0 if it does not exist, or -errno. */
static int aside_move(int dirfd, const char *dir, const char *name, struct err *e)
{
	auto_free char *to = xasprintf("%s/%s", SWARM_LOG_ASIDE, name);
	int rc;

	if (faccessat(dirfd, name, F_OK, AT_SYMLINK_NOFOLLOW) < 0)
		return errno == ENOENT ? 0 : err_sys(e, "cannot access %s/%s", dir, name);
	rc = dir_remove(dirfd, to, e);
	if (rc < 0)
		return rc;
	if (renameat(dirfd, name, dirfd, to) < 0)
		return err_sys(e, "cannot move %s/%s out of the way", dir, name);
	return 1;
}

int swarm_state_log_aside(const char *dir, struct err *e)
{
	auto_close int fd = dir_open(dir, e);
	int rc;

	if (fd < 0)
		return fd;
	if (file_exists(fd, "raft") == 0 && file_exists(fd, "raft.key") == 0)
		return 0;
	if (mkdirat(fd, SWARM_LOG_ASIDE, 0700) < 0 && errno != EEXIST)
		return err_sys(e, "cannot create %s/%s", dir, SWARM_LOG_ASIDE);
	rc = aside_move(fd, dir, "raft", e);
	if (rc >= 0)
		rc = aside_move(fd, dir, "raft.key", e);
	if (rc >= 0 && fsync(fd) < 0)
		return err_sys(e, "cannot write %s", dir);
	return rc < 0 ? rc : 0;
}

bool swarm_state_log_is_aside(const char *dir)
{
	auto_free char *path = xasprintf("%s/%s", dir, SWARM_LOG_ASIDE);

	return access(path, F_OK) == 0;
}

int swarm_state_log_forget(const char *dir, struct err *e)
{
	auto_close int fd = dir_open(dir, e);

	if (fd < 0)
		return fd;
	if (unlinkat(fd, SWARM_LOG_ASIDE "/raft.key", 0) < 0 && errno != ENOENT)
		return err_sys(e, "cannot remove %s/%s/raft.key", dir, SWARM_LOG_ASIDE);
	return dir_remove(fd, SWARM_LOG_ASIDE, e);
}

/* Empties a directory that is a mount point. node.json goes first, which ends the membership. */
static int content_remove(const char *dir, struct err *e)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *d = fd < 0 ? NULL : opendir(dir);
	const struct dirent *entry;
	int rc;

	if (!d)
		return err_sys(e, "cannot open %s", dir);
	rc = (unlinkat(fd, "node.json", 0) < 0 && errno != ENOENT) || fsync(fd) < 0
		     ? err_sys(e, "cannot remove %s/node.json", dir)
		     : 0;
	while (rc == 0 && (entry = readdir(d)))
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
		    strcmp(entry->d_name, "lost+found") != 0)
			rc = dir_remove(fd, entry->d_name, e);
	(void)closedir(d);
	return rc;
}

int swarm_state_remove(const char *dir, struct err *e)
{
	auto_free char *gone = xasprintf("%s" GONE, dir);
	int rc = gone_remove(dir, e);

	if (rc < 0)
		return rc;
	file_guard_run();
	if (renameat(AT_FDCWD, dir, AT_FDCWD, gone) == 0)
		return gone_remove(dir, e);
	if (errno == EBUSY)
		return content_remove(dir, e);
	return errno == ENOENT ? 0 : err_sys(e, "cannot remove %s", dir);
}

int swarm_state_identity(const struct swarm_state *s, struct tls_identity **ret, struct err *e)
{
	struct pkey *key = NULL;
	auto_certs chain = {0}, roots = {0};
	int rc = pkey_read(s->key, strlen(s->key), &key, e);

	if (rc == 0)
		rc = certs_read(s->cert, strlen(s->cert), &chain, e);
	if (rc == 0)
		rc = certs_read(s->roots, strlen(s->roots), &roots, e);
	if (rc == 0)
		rc = tls_identity_new(key, &chain, &roots, ret, e);
	pkey_unref(key);
	return rc;
}
