/*
 * Reading and writing a cache in a directory of the client. See local_cache.h.
 */
#include "builder/export/local_cache.h"

#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/image.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/format/image_json.h"
#include "runtime/image/store/ingest.h"

#define PREFIX "local://"
#define BLOB_FILE "blob"

char *local_cache_ref(const char *dir, const char *digest)
{
	return xasprintf(PREFIX "%s@%s", dir, digest);
}

bool local_cache_is_ref(const char *text)
{
	return strncmp(text, PREFIX, strlen(PREFIX)) == 0 && strchr(text, '@');
}

/* Returns the directory of a reference, which the caller frees. */
static char *ref_dir(const char *ref)
{
	const char *dir = ref + strlen(PREFIX);

	return xstrndup(dir, (size_t)(strrchr(dir, '@') - dir));
}

static int client_check(const struct build_job *job, struct err *e)
{
	return job->client->ops->blob_read
		       ? 0
		       : err_set(e, -ENOSYS,
				 "a local cache needs a client with a BuildKit session");
}

/* ---- Reading ---- */

/* A blob that is being read, into `text` if that is set, and otherwise into `fd`. */
struct reading {
	struct buf *text;
	int fd;
	int64_t left; /* bytes that may still arrive */
	struct digest *hash;
};

static int reading_take(void *arg, const void *p, size_t n, struct err *e)
{
	struct reading *r = arg;
	int rc;

	r->left -= (int64_t)n;
	if (r->left < 0)
		return err_set(e, -EBADMSG, "it is larger than expected");
	digest_add(r->hash, p, n);
	rc = r->text ? buf_add(r->text, p, n) : file_write_bulk(r->fd, p, n);
	return rc < 0 ? err_code(e, rc, "cannot store it") : 0;
}

/* Reads a blob of at most `blob->size` bytes, and verifies it. */
static int blob_receive(const struct build_job *job, const struct build_blob *blob,
			struct buf *text, int fd, struct err *e)
{
	auto_digest *hash = digest_new();
	struct reading r = {text, fd, blob->size, hash};
	char actual[DIGEST_TEXT_LEN + 1];
	int rc = digest_valid(str_or_empty(blob->digest))
			 ? client_check(job, e)
			 : err_set(e, -EINVAL, "that is not a sha256 digest");

	if (rc == 0)
		rc = job->client->ops->blob_read(job->client, blob, reading_take, &r, job->cancel,
						 e);
	digest_end(hash, actual);
	if (rc == 0 && strcmp(actual, blob->digest) != 0)
		rc = err_set(e, -EBADMSG,
			     "its content does not match its digest; remove the directory");
	return rc < 0 ? err_wrap(e, "cannot read blob %.80s", str_or_empty(blob->digest)) : 0;
}

int local_cache_document(const struct build_job *job, const char *ref, struct oci_document *ret,
			 char **ret_config, struct err *e)
{
	auto_buf manifest = BUF_INIT(LIMIT_IMAGE_CONFIG);
	auto_buf config = BUF_INIT(LIMIT_IMAGE_CONFIG);
	auto_free char *dir = ref_dir(ref);
	struct build_blob blob = {dir, strrchr(ref, '@') + 1, LIMIT_IMAGE_CONFIG};
	int rc = blob_receive(job, &blob, &manifest, -1, e);

	if (rc == 0)
		rc = image_json_read(&oci_document_table, buf_text(&manifest), manifest.len, ret,
				     e);
	if (rc < 0 || !ret->config)
		return rc;
	blob.digest = ret->config->digest;
	rc = blob_receive(job, &blob, &config, -1, e);
	if (rc == 0)
		*ret_config = xstrdup(buf_text(&config));
	return rc;
}

/* Reads a layer's blob into the file BLOB_FILE of the ingest. */
static int layer_receive(const struct build_job *job, struct ingest *in,
			 const struct build_blob *blob, struct build_vertex *vertex, struct err *e)
{
	struct build_status status = {.name = blob->digest, .total = blob->size};
	auto_close int fd = -1;
	int rc;

	(void)unlinkat(ingest_dir(in), BLOB_FILE, 0); /* the layer below may have a link to it */
	fd = openat(ingest_dir(in), BLOB_FILE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return err_sys(e, "cannot store blob %s", blob->digest);
	progress_status(job->progress, vertex, &status);
	rc = blob_receive(job, blob, NULL, fd, e);
	status.current = rc == 0 ? status.total : 0;
	status.completed = true;
	progress_status(job->progress, vertex, &status);
	return rc;
}

int local_cache_layers(const struct build_job *job, const char *ref, const struct pull_chain *chain,
		       struct build_vertex *vertex, struct err *e)
{
	char id[DIGEST_TEXT_LEN + 1] = "";
	auto_free char *dir = ref_dir(ref);
	struct ingest *in;
	int64_t top = 0;
	int rc = ingest_open(job->host->store, &in, e);

	if (rc < 0)
		return rc;
	for (size_t i = 0; rc >= 0 && i < chain->diff_ids->n; i++) {
		const struct build_blob blob = {dir, chain->blobs[i].digest, chain->blobs[i].size};
		const struct ingest_blob file = {
			.dir = ingest_dir(in), .file = BLOB_FILE, .digest = blob.digest};
		int64_t parent = top;

		ingest_chain(id, chain->diff_ids->v[i]);
		rc = ingest_has(in, id, &top, e);
		if (rc == 0)
			rc = layer_receive(job, in, &blob, vertex, e);
		if (rc == 0)
			rc = ingest_layer(in, id, chain->diff_ids->v[i], parent, &file, &top, e);
	}
	if (rc >= 0)
		rc = chain->keep(chain->arg, id, e);
	ingest_close(in);
	return rc;
}

/* ---- Writing ---- */

static int text_fill(void *text, void *p, size_t n, int64_t at, struct err *e)
{
	memcpy(p, (const char *)text + at, n);
	return 0;
}

static int file_fill(void *arg, void *p, size_t n, int64_t at, struct err *e)
{
	const struct outgoing_blob *blob = arg;
	ssize_t got = pread(blob->fd, p, n, at);

	if (got != (ssize_t)n)
		return err_code(e, got < 0 ? -errno : -EIO, "cannot read blob %s", blob->digest);
	return 0;
}

static int text_send(const struct build_job *job, const char *dir, const char *digest, char *text,
		     struct err *e)
{
	const struct build_blob blob = {dir, digest, (int64_t)strlen(text)};

	return job->client->ops->blob_write(job->client, &blob, text_fill, text, job->cancel, e);
}

static int layer_send(const struct build_job *job, struct outgoing *o, const char *dir,
		      const struct outgoing_image *image, size_t at, struct outgoing_blob *ret,
		      struct err *e)
{
	const struct build_client *c = job->client;
	struct build_blob blob = {dir, ret->digest, 0};
	int rc = 0;

	/* An unchanged layer need not be compressed again. */
	if (outgoing_blob_known(o, &image->layers.v[at], &image->style, ret)) {
		blob.size = (int64_t)ret->size;
		rc = c->ops->blob_exists(c, &blob, job->cancel, e);
	}
	if (rc == 0)
		rc = outgoing_blob_open(o, &image->layers.v[at], &image->style, job->cancel, ret,
					e);
	if (rc != 0)
		return MIN_OF(rc, 0);
	blob.size = (int64_t)ret->size;
	rc = c->ops->blob_write(c, &blob, file_fill, ret, job->cancel, e);
	fd_close_at(&ret->fd);
	return rc;
}

int local_cache_write(const struct build_job *job, struct outgoing *o, const char *ref,
		      struct build_vertex *vertex, struct documents *ret, struct err *e)
{
	size_t n;
	const struct outgoing_image *image = outgoing_items(o, &n)->images.v;
	auto_free struct outgoing_blob *blobs = xcalloc(image->layers.n + 1, sizeof *blobs);
	struct document *manifest = LIST_ADD(&ret->manifests);
	auto_free char *dir = ref_dir(ref);
	int rc = client_check(job, e);

	for (size_t i = 0; rc == 0 && i < image->layers.n; i++)
		rc = layer_send(job, o, dir, image, i, &blobs[i], e);
	if (rc == 0)
		rc = text_send(job, dir, image->id, image->config, e);
	if (rc == 0)
		rc = document_manifest(image, blobs, manifest, e);
	if (rc == 0)
		rc = text_send(job, dir, manifest->descriptor.digest, manifest->text, e);
	if (rc < 0)
		return err_wrap(e, "cannot write the cache to %.200s", dir);
	progress_note(job->progress, vertex, "writing cache manifest %s",
		      manifest->descriptor.digest);
	return 0;
}
