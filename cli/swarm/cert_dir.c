/*
 * `token ca`, `token cert`, and a token's certificate directory. See cert_dir.h.
 */
#include "cli/swarm/cert_dir.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/crypt/x509.h"
#include "base/file.h"
#include "base/limits/crypt.h"
#include "base/limits/daemon.h"
#include "cli/call.h"
#include "cli/text.h"
#include "cli/views.h"

/* Gets the certificates that verify the server. The caller frees them. */
static int api_ca_get(struct cli *c, char **ret, struct err *e)
{
	json_auto_t *answer = NULL;
	auto_buf path = CALL_PATH;
	int rc;

	path_add(&path, "/access/ca");
	rc = call_json(c, buf_text(&path), 0, &answer, e);
	if (rc < 0)
		return rc;
	*ret = xstrdup(view_text(answer, "Certificates"));
	return 0;
}

/* Replaces the API CA, and then does as api_ca_get(), which could no longer verify the server. */
static int api_ca_rotate(struct cli *c, char **ret, struct err *e)
{
	json_auto_t *body = json_object(), *answer = NULL;
	auto_buf path = CALL_PATH;
	int rc;

	path_add(&path, "/access/ca/rotate");
	rc = call_post_json(c, buf_text(&path), body, &answer, e);
	if (rc < 0)
		return rc;
	*ret = xstrdup(view_text(answer, "Certificates"));
	return 0;
}

static int cert_dir_taken(const struct cert_dir *d, const char *name, struct err *e)
{
	return err_set(e, -EEXIST,
		       "cannot write %s/%s: it exists; remove it or choose another directory",
		       d->path, name);
}

static int cert_dir_write(struct cert_dir *d, const char *name, const char *text, mode_t mode,
			  struct err *e)
{
	auto_close int fd = openat(d->fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
	int rc;

	if (fd < 0)
		return errno == EEXIST ? cert_dir_taken(d, name, e)
				       : err_sys(e, "cannot write %s/%s", d->path, name);
	strs_add(&d->created, name);
	rc = file_write_fd(fd, text, strlen(text));
	if (rc == 0 && fsync(fd) < 0)
		rc = -errno;
	return rc < 0 ? err_code(e, rc, "cannot write %s/%s", d->path, name) : 0;
}

/* Writes ca.pem, unless it is there with the same contents. */
static int cert_dir_write_ca(struct cert_dir *d, const char *ca, struct err *e)
{
	auto_buf old = BUF_INIT(LIMIT_FILE_SMALL);

	if (file_read_at(d->fd, "ca.pem", &old) == 0 && strcmp(buf_text(&old), ca) == 0)
		return 0;
	return cert_dir_write(d, "ca.pem", ca, 0644, e);
}

static int cert_dir_write_key(struct cert_dir *d, struct err *e)
{
	auto_buf pem = BUF_SECRET(LIMIT_PEM);
	auto_pkey *key = NULL;

	d->csr = BUF_INIT(LIMIT_PEM);
	if (pkey_new(&key, e) < 0 || csr_new(key, &d->csr, e) < 0 || pkey_write(key, &pem, e) < 0)
		return e->code;
	return cert_dir_write(d, "key.pem", buf_text(&pem), 0600, e);
}

int cert_dir_open(const char *path, struct cert_dir *d, struct err *e)
{
	struct stat st;

	d->path = path;
	if (!*path)
		return err_set(e, -EINVAL, "the name of the certificate directory is empty");
	if (dir_make(path, 0700, e) < 0)
		return e->code;
	d->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (d->fd < 0)
		return err_sys(e, "cannot open the directory %s", path);
	if (fstatat(d->fd, "cert.pem", &st, AT_SYMLINK_NOFOLLOW) == 0)
		return cert_dir_taken(d, "cert.pem", e);
	return cert_dir_write_key(d, e);
}

int cert_dir_store(struct cert_dir *d, const char *cert, const char *ca, struct err *e)
{
	if (faccessat(d->fd, "ca.pem", F_OK, 0) < 0 && cert_dir_write_ca(d, ca, e) < 0)
		return e->code;
	return cert_dir_write(d, "cert.pem", cert, 0644, e);
}

int cert_dir_prepare(struct cli *c, const char *path, struct cert_dir *d, struct err *e)
{
	auto_free char *ca = NULL;

	if (api_ca_get(c, &ca, e) < 0 || cert_dir_open(path, d, e) < 0)
		return e->code;
	return cert_dir_write_ca(d, ca, e);
}

int cert_dir_finish(struct cli *c, struct cert_dir *d, const char *token, struct err *e)
{
	json_auto_t *body = json_pack("{s:s}", "CSR", buf_text(&d->csr)), *answer = NULL;
	auto_buf path = CALL_PATH;

	path_add(&path, "/tokens/%/certificate", token);
	if (call_post_json(c, buf_text(&path), body, &answer, e) < 0)
		return e->code;
	return cert_dir_write(d, "cert.pem", view_text(answer, "Certificate"), 0644, e);
}

void cert_dir_done(struct cert_dir *d)
{
	STRS_EACH (name, &d->created)
		if (!d->keep)
			(void)unlinkat(d->fd, name, 0);
	strs_done(&d->created);
	buf_done(&d->csr);
	fd_close_at(&d->fd);
}

int cli_token_cert(struct cli *c, const struct flags *f)
{
	CLEANUP(cert_dir_done) struct cert_dir dir = CERT_DIR_INIT;
	struct err e = ERR_INIT;

	if (cert_dir_prepare(c, f->args[1], &dir, &e) < 0 ||
	    cert_dir_finish(c, &dir, f->args[0], &e) < 0)
		return cli_fail(c, &e);
	dir.keep = true;
	return 0;
}

int cli_token_ca(struct cli *c, const struct flags *f)
{
	auto_free char *ca = NULL, *plain = NULL;
	struct err e = ERR_INIT;

	if ((flag_true(f, "rotate") ? api_ca_rotate(c, &ca, &e) : api_ca_get(c, &ca, &e)) < 0)
		return cli_fail(c, &e);
	/* A file must get the same bytes as ca.pem, which may have CRLF line endings. */
	plain = isatty(fileno(c->out)) ? text_plain_lines(ca) : NULL;
	(void)fputs(plain ? plain : ca, c->out);
	return 0;
}
