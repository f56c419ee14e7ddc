/*
 * Calls on a session. See session_client.h.
 *
 * A client registers only the services that the user asked for, such as secrets. It answers calls
 * to the others with UNIMPLEMENTED, which arrives here as -ENOSYS.
 */
#include "builder/buildkit/session_client.h"

#include <string.h>

#include "base/id.h"
#include "builder/common/request.h"
#include "model/buildkit/content.h"
#include "model/buildkit/session.h"

#define CHUNK_MAX (256u << 10) /* bytes in one message of a stream */
#define CHUNKS_AHEAD 16 /* messages of a blob that are sent before the first is acknowledged */

/* Wraps an array of alternating keys and values. */
#define METADATA(array) (&(const struct strs){(char **)(array), ARRAY_LEN(array)})

/* Calls a method whose request is a name. */
static int query(const struct build_client *c, const char *path, const char *name,
		 struct cancel *cancel, const struct table *t, void *ret, struct err *e)
{
	auto_grpc_call *call = NULL;
	int rc = grpc_call_start(c->arg, path, NULL, cancel, &call, e);

	if (rc < 0)
		return rc;
	return grpc_exchange(call, &bk_name_table, &(struct bk_name){(char *)name}, t, ret, e);
}

/* ---- Streams ---- */

struct call_stream {
	struct build_stream stream;
	struct grpc_call *call;
	struct bk_bytes received;
	size_t consumed; /* bytes of `received` */
};

static ssize_t stream_read(struct build_stream *stream, void *p, size_t n, struct err *e)
{
	struct call_stream *s = container_of(stream, struct call_stream, stream);

	while (s->consumed == s->received.data.n) {
		int rc;

		table_done(&bk_bytes_table, &s->received);
		s->consumed = 0;
		rc = grpc_receive(s->call, &bk_bytes_table, &s->received, e);
		if (rc <= 0)
			return rc;
	}
	n = MIN_OF(n, s->received.data.n - s->consumed);
	memcpy(p, s->received.data.p + s->consumed, n);
	s->consumed += n;
	return (ssize_t)n;
}

static int stream_write(struct build_stream *stream, const void *p, size_t n, struct err *e)
{
	struct call_stream *s = container_of(stream, struct call_stream, stream);
	int rc = 0;

	for (size_t at = 0; rc == 0 && at < n; at += CHUNK_MAX) {
		const struct bk_bytes chunk = {{(uint8_t *)p + at, MIN_OF(n - at, CHUNK_MAX)}};

		rc = grpc_send(s->call, &bk_bytes_table, &chunk, e);
	}
	return rc;
}

static int stream_finish(struct build_stream *stream, struct err *e)
{
	return grpc_call_finish(container_of(stream, struct call_stream, stream)->call, e);
}

static void stream_close_write(struct build_stream *stream)
{
	grpc_close_send(container_of(stream, struct call_stream, stream)->call);
}

static void stream_free(struct build_stream *stream)
{
	struct call_stream *s = container_of(stream, struct call_stream, stream);

	grpc_call_free(s->call);
	table_done(&bk_bytes_table, &s->received);
	free(s);
}

static int stream_open(const struct build_client *c, const char *path, const struct strs *metadata,
		       struct cancel *cancel, struct build_stream **ret, struct err *e)
{
	struct call_stream *s;
	struct grpc_call *call;
	int rc = grpc_call_start(c->arg, path, metadata, cancel, &call, e);

	if (rc < 0)
		return rc;
	s = xmalloc(sizeof *s);
	*s = (struct call_stream){.stream = {stream_read, stream_write, stream_finish, stream_free,
					     stream_close_write},
				  .call = call};
	*ret = &s->stream;
	return 0;
}

/* ---- Inputs ---- */

static int client_sync(const struct build_client *c, const char *mount,
		       const struct filesync_filter *filter, const struct filesync_target *target,
		       struct cancel *cancel, struct err *e)
{
	auto_grpc_call *call = NULL;
	struct strs metadata = {0};
	int rc;

	filesync_request_write(mount, filter, &metadata);
	rc = grpc_call_start(c->arg, BK_FILE_SYNC, &metadata, cancel, &call, e);
	strs_done(&metadata);
	if (rc == 0)
		rc = filesync_receive(call, target, e);
	if (rc == -ENOSYS)
		return err_set(e, -ENOENT, "the client offers no directory \"%s\"", mount);
	return rc < 0 ? rc : grpc_call_finish(call, e);
}

static int client_upload(const struct build_client *c, const char *url, struct cancel *cancel,
			 struct build_stream **ret, struct err *e)
{
	const char *path = url + strlen(BUILD_UPLOAD_PREFIX) - 1;
	const char *metadata[] = {BK_UPLOAD_HOST, "buildkit-session", BK_UPLOAD_PATH, path};

	return stream_open(c, BK_UPLOAD, METADATA(metadata), cancel, ret, e);
}

static int client_login(const struct build_client *c, const char *domain, struct cancel *cancel,
			struct registry_login *ret, struct err *e)
{
	/* Clients look up Docker Hub's credentials by the host of its API. */
	const char *host = strcmp(domain, "docker.io") == 0 ? "registry-1.docker.io" : domain;
	struct bk_credentials got = {0};
	int rc = query(c, BK_CREDENTIALS, host, cancel, &bk_credentials_table, &got, e);

	if (rc == -ENOSYS)
		return 0;
	if (rc < 0)
		return err_wrap(e, "cannot get the credentials for %s from the client", domain);
	if (str_is_set(got.username)) {
		ret->username = TAKE_PTR(got.username);
		ret->password = got.secret ? TAKE_PTR(got.secret) : xstrdup("");
	} else if (str_is_set(got.secret)) {
		ret->identity_token = TAKE_PTR(got.secret);
	}
	table_done(&bk_credentials_table, &got);
	return 0;
}

static int client_secret(const struct build_client *c, const char *id, struct cancel *cancel,
			 struct bytes *ret, struct err *e)
{
	struct bk_secret got = {0};
	int rc = query(c, BK_GET_SECRET, id, cancel, &bk_secret_table, &got, e);

	if (rc == -ENOSYS || rc == -ENOENT)
		return err_set(e, -ENOENT, "secret %s: not found", id);
	if (rc < 0)
		return err_wrap(e, "cannot get secret %s from the client", id);
	*ret = got.data;
	return 0;
}

static int client_ssh_check(const struct build_client *c, const char *id, struct cancel *cancel,
			    struct err *e)
{
	int rc = query(c, BK_SSH_CHECK, id, cancel, NULL, NULL, e);

	/* An unknown ID has no status code of its own. */
	if (rc == -ENOSYS || rc == -EREMOTEIO)
		return err_set(e, -ENOENT, "the client offers no SSH agent \"%s\"", id);
	return rc;
}

static int client_ssh_open(const struct build_client *c, const char *id, struct cancel *cancel,
			   struct build_stream **ret, struct err *e)
{
	const char *metadata[] = {BK_SSH_ID, id};

	return stream_open(c, BK_SSH_FORWARD, METADATA(metadata), cancel, ret, e);
}

/* ---- Outputs ---- */

static int client_output_file(const struct build_client *c, size_t output, struct cancel *cancel,
			      struct build_stream **ret, struct err *e)
{
	auto_free char *index = xasprintf("%zu", output);
	const char *metadata[] = {BK_EXPORTER_ID, index};

	return stream_open(c, BK_FILE_SEND, METADATA(metadata), cancel, ret, e);
}

static int client_output_dir(const struct build_client *c, size_t output,
			     const struct filesync_source *source, struct cancel *cancel,
			     struct err *e)
{
	auto_free char *index = xasprintf("%zu", output);
	const char *metadata[] = {BK_EXPORTER_ID, index};
	auto_grpc_call *call = NULL;
	int rc = grpc_call_start(c->arg, BK_FILE_SEND, METADATA(metadata), cancel, &call, e);

	if (rc == 0)
		rc = filesync_send(call, source, e);
	return rc < 0 ? rc : grpc_call_finish(call, e);
}

/* ---- Cache directories ---- */

static int blob_call(const struct build_client *c, const char *path, const struct build_blob *blob,
		     struct cancel *cancel, struct grpc_call **ret, struct err *e)
{
	auto_free char *store = xasprintf(BK_LOCAL_STORE "%s", blob->dir);
	const char *metadata[] = {BK_STORE_ID, store};

	return grpc_call_start(c->arg, path, METADATA(metadata), cancel, ret, e);
}

static int client_blob_exists(const struct build_client *c, const struct build_blob *blob,
			      struct cancel *cancel, struct err *e)
{
	struct bk_content_info info = {0};
	auto_grpc_call *call = NULL;
	int rc = blob_call(c, BK_CONTENT_INFO, blob, cancel, &call, e);

	if (rc == 0)
		rc = grpc_exchange(call, &bk_name_table, &(struct bk_name){(char *)blob->digest},
				   &bk_content_info_table, &info, e);
	if (rc == 0)
		rc = info.blob.size == blob->size;
	table_done(&bk_content_info_table, &info);
	return rc == -ENOENT ? 0 : rc;
}

static int client_blob_read(const struct build_client *c, const struct build_blob *blob,
			    int (*take)(void *arg, const void *p, size_t n, struct err *e),
			    void *arg, struct cancel *cancel, struct err *e)
{
	const struct bk_content_read request = {.digest = (char *)blob->digest};
	struct bk_content_data chunk = {0};
	auto_grpc_call *call = NULL;
	int rc = blob_call(c, BK_CONTENT_READ, blob, cancel, &call, e);

	if (rc < 0)
		return rc;
	rc = grpc_send(call, &bk_content_read_table, &request, e);
	grpc_close_send(call);
	while (rc == 0 && (rc = grpc_receive(call, &bk_content_data_table, &chunk, e)) > 0) {
		rc = chunk.data.n ? take(arg, chunk.data.p, chunk.data.n, e) : 0;
		table_done(&bk_content_data_table, &chunk);
	}
	return rc < 0 ? rc : grpc_call_finish(call, e);
}

static int client_blob_write(const struct build_client *c, const struct build_blob *blob,
			     int (*fill)(void *arg, void *p, size_t n, int64_t at, struct err *e),
			     void *arg, struct cancel *cancel, struct err *e)
{
	auto_free uint8_t *chunk = xmalloc(CHUNK_MAX);
	char ref[ID_CLUSTER_LEN + 1]; /* unique, since other builds may write the same blob */
	struct bk_content_write m = {BK_WRITE_DATA,        ref, blob->size,
				     (char *)blob->digest, 0,   {chunk, 0}};
	auto_grpc_call *call = NULL;
	int rc = blob_call(c, BK_CONTENT_WRITE, blob, cancel, &call, e);

	id_cluster(ref);
	for (size_t sent = 0; rc >= 0 && m.action != BK_WRITE_COMMIT; sent++) {
		m.offset += (int64_t)m.data.n;
		m.data.n = (size_t)MIN_OF(blob->size - m.offset, (int64_t)CHUNK_MAX);
		m.action = m.data.n ? BK_WRITE_DATA : BK_WRITE_COMMIT;
		rc = m.data.n ? fill(arg, chunk, m.data.n, m.offset, e) : 0;
		if (rc == 0)
			rc = grpc_send(call, &bk_content_write_table, &m, e);
		if (rc == 0 && sent >= CHUNKS_AHEAD)
			rc = grpc_receive(call, NULL, NULL, e);
	}
	if (rc >= 0)
		rc = grpc_call_finish(call, e);
	return rc == -EEXIST ? 0 : rc;
}

const struct build_client_ops session_client_ops = {
	.sync = client_sync,
	.upload = client_upload,
	.login = client_login,
	.secret = client_secret,
	.ssh_check = client_ssh_check,
	.ssh_open = client_ssh_open,
	.output_file = client_output_file,
	.output_dir = client_output_dir,
	.blob_exists = client_blob_exists,
	.blob_read = client_blob_read,
	.blob_write = client_blob_write,
};
