/*
 * Serving the directories of local caches to the daemon. See model/buildkit/content.h.
 *
 * The daemon can read only the blobs of the spec's caches, and write only to those that it exports.
 * A blob gets its name when it is complete and matches its digest.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/id.h"
#include "base/parse.h"
#include "cli/build/cache_dir.h"
#include "cli/build/session.h"
#include "model/buildkit/content.h"

#define READ_CHUNK (256u << 10)

static bool is_local(const struct bk_target *cache)
{
	return strcmp(cache->type, "local") == 0;
}

static bool is_store(const struct bk_target *cache, const char *dir_key, const char *dir)
{
	return is_local(cache) && strcmp(strmap_get(&cache->attrs, dir_key), dir) == 0;
}

/* Returns the directory that the call names, or NULL after setting `e`. */
static const char *store_find(const struct client_session *s, struct grpc_call *call, bool writing,
			      struct err *e)
{
	const char *id = str_or_empty(grpc_metadata(call, BK_STORE_ID));
	size_t n = strlen(BK_LOCAL_STORE);
	const char *dir = strncmp(id, BK_LOCAL_STORE, n) == 0 ? id + n : "";

	LIST_EACH (cache, &s->spec->request.cache.exports)
		if (is_store(cache, "dest", dir))
			return dir;
	LIST_EACH (cache, &s->spec->request.cache.imports)
		if (!writing && is_store(cache, "src", dir))
			return dir;
	grpc_fail_with(call, GRPC_NOT_FOUND, NULL);
	(void)err_set(e, -ENOENT, "store %s not found", id);
	return NULL;
}

/* ---- Reading ---- */

/* Returns a descriptor of the blob, or -errno. */
static int blob_open(const struct client_session *s, struct grpc_call *call, const char *digest,
		     int64_t *ret_size, struct err *e)
{
	const char *dir = store_find(s, call, false, e);
	auto_free char *path = dir ? cache_dir_blob(dir, digest) : NULL;
	auto_close int fd = path ? open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
	struct stat st;

	if (!path)
		return dir ? err_set(e, -EINVAL, "invalid digest %.80s", str_or_empty(digest))
			   : -ENOENT;
	if (fd < 0 || fstat(fd, &st) < 0) {
		int rc = err_sys(e, "cannot open %s", path);

		grpc_fail_with(call, rc == -ENOENT ? GRPC_NOT_FOUND : GRPC_UNKNOWN, NULL);
		return rc;
	}
	*ret_size = st.st_size;
	return TAKE_FD(fd);
}

int session_content_info(struct grpc_call *call, void *session, struct err *e)
{
	struct bk_content_info info = {0};
	struct bk_name digest = {0};
	int rc = grpc_receive(call, &bk_name_table, &digest, e);
	auto_close int fd = rc < 0 ? rc : blob_open(session, call, digest.name, &info.blob.size, e);

	info.blob.digest = digest.name;
	rc = fd < 0 ? fd : grpc_send(call, &bk_content_info_table, &info, e);
	table_done(&bk_name_table, &digest);
	return rc;
}

static int range_send(struct grpc_call *call, int fd, int64_t at, int64_t end, struct err *e)
{
	auto_free uint8_t *chunk = xmalloc(READ_CHUNK);
	int rc = 0;

	while (rc == 0 && at < end) {
		ssize_t n = pread(fd, chunk, (size_t)MIN_OF(end - at, (int64_t)READ_CHUNK), at);

		if (n <= 0)
			return err_code(e, n < 0 ? -errno : -EIO, "cannot read the file");
		rc = grpc_send(call, &bk_content_data_table,
			       &(struct bk_content_data){at, {chunk, (size_t)n}}, e);
		at += n;
	}
	return rc;
}

int session_content_read(struct grpc_call *call, void *session, struct err *e)
{
	struct bk_content_read request = {0};
	int rc = grpc_receive(call, &bk_content_read_table, &request, e);
	int64_t end = 0, at = MAX_OF(request.offset, (int64_t)0);
	auto_close int fd = rc < 0 ? rc : blob_open(session, call, request.digest, &end, e);

	if (request.size > 0 && request.size < end - at)
		end = at + request.size;
	table_done(&bk_content_read_table, &request);
	return fd < 0 ? fd : range_send(call, fd, at, end, e);
}

/* ---- Writing ---- */

struct upload {
	const char *dir;
	char *part; /* the temporary file, while it exists */
	int fd;
	int64_t size;
	char *digest;
};

static void upload_done(struct upload *u)
{
	if (u->part)
		(void)unlink(u->part);
	fd_close_at(&u->fd);
	free(u->part);
	free(u->digest);
}

static int upload_open(struct upload *u, struct err *e)
{
	auto_free char *blobs = xasprintf("%s/" CACHE_DIR_BLOBS, u->dir);
	char id[ID_CLUSTER_LEN + 1];

	if (dir_make(blobs, 0755, e) < 0)
		return e->code;
	id_cluster(id);
	u->part = xasprintf("%s/part-%s", u->dir, id);
	u->fd = open(u->part, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0444);
	return u->fd < 0 ? err_sys(e, "cannot create a file in %s", u->dir) : 0;
}

static int upload_commit(struct upload *u, struct err *e)
{
	auto_free char *path = cache_dir_blob(u->dir, u->digest);
	size_t n = (size_t)u->size;
	void *data = n ? mmap(NULL, n, PROT_READ, MAP_SHARED, u->fd, 0) : NULL;
	char hex[2 * SHA256_LEN + 1];
	uint8_t sum[SHA256_LEN];

	if (data == MAP_FAILED)
		return err_sys(e, "cannot read %s", u->part);
	crypto_sha256(data ? data : "", n, sum);
	if (data)
		(void)munmap(data, n);
	hex_encode(sum, sizeof sum, hex);
	if (!path || strcmp(strrchr(path, '/') + 1, hex) != 0)
		return err_set(e, -EBADMSG, "the blob does not match its digest %.80s",
			       str_or_empty(u->digest));
	if (close(TAKE_FD(u->fd)) < 0 || rename(u->part, path) < 0)
		return err_sys(e, "cannot write %s", path);
	free(TAKE_PTR(u->part));
	return 0;
}

static int upload_apply(struct upload *u, const struct bk_content_write *m, struct err *e)
{
	int rc;

	if (str_is_set(m->expected))
		str_set(&u->digest, m->expected);
	if (m->action == BK_WRITE_STAT)
		return 0;
	if (m->offset != u->size)
		return err_set(e, -EINVAL, "the parts of a blob must be written in order");
	rc = file_write_fd(u->fd, m->data.p, m->data.n);
	if (rc < 0)
		return err_code(e, rc, "cannot write to %s", u->dir);
	u->size += (int64_t)m->data.n;
	return m->action == BK_WRITE_COMMIT ? upload_commit(u, e) : 0;
}

/* An existing blob is replaced, which also repairs a damaged one. */
int session_content_write(struct grpc_call *call, void *session, struct err *e)
{
	CLEANUP(upload_done)
	struct upload u = {.dir = store_find(session, call, true, e), .fd = -1};
	struct bk_content_write m = {0};
	int rc = u.dir ? upload_open(&u, e) : -ENOENT;

	while (rc == 0 && u.part && (rc = grpc_receive(call, &bk_content_write_table, &m, e)) > 0) {
		rc = upload_apply(&u, &m, e);
		if (rc == 0)
			rc = grpc_send(call, &bk_content_written_table,
				       &(struct bk_content_written){m.action, u.size,
								    u.part ? NULL : u.digest},
				       e);
		table_done(&bk_content_write_table, &m);
	}
	return rc;
}

int session_content_finish(const struct client_session *s, struct err *e)
{
	const char *descriptor = strmap_get(&s->spec->result, BK_CACHE_MANIFEST);

	LIST_EACH (cache, &s->spec->request.cache.exports) {
		struct err why = ERR_INIT;
		bool ignore = false;

		if (!descriptor || !is_local(cache) ||
		    cache_dir_update(cache, descriptor, &why) == 0)
			continue;
		(void)bool_parse(str_or_empty(strmap_get(&cache->attrs, "ignore-error")), &ignore);
		if (!ignore && why.code != -ENOENT)
			return err_set(e, why.code, "%s", err_text(&why));
		display_warn(s->display, err_text(&why));
	}
	return 0;
}
