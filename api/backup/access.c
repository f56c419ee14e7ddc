/*
 * Opening a repository, and deriving its keys. See access.h and model/swarm/repository.h.
 */
#include "api/backup/access.h"

#include "api/error.h"
#include "base/crypt/crypto.h"
#include "base/crypt/password.h"
#include "base/crypt/secret_memory.h"
#include "base/id.h"
#include "base/limits/swarm/repository.h"
#include "base/str.h"
#include "model/value/restic_password.h"

/* ---- The body ---- */

static struct bytes secret_bytes(const void *p, size_t n)
{
	return (struct bytes){n ? secret_copy(p, n) : NULL, n};
}

static struct bytes secret_take(char **text)
{
	struct bytes ret = secret_bytes(*text, strlen(str_or_empty(*text)));

	mem_burn(TAKE_PTR(*text), ret.n);
	return ret;
}

/* A password may contain any character, so everything up to the last @ is left out. */
static char *url_without_credentials(const char *url)
{
	const char *host = strstr(url, "://"), *at = host ? strrchr(host, '@') : NULL;

	return at ? xasprintf("%.*s%s", (int)(host + 3 - url), url, at + 1) : xstrdup(url);
}

/* The parser's error is dropped, because it may quote a secret. */
static int access_read(struct backup_request *b, struct err *e)
{
	struct repository *repository = &b->access.repository;
	auto_buf environment = BUF_SECRET(LIMIT_REPOSITORY_ACCESS);
	struct repository_access body = {0};
	struct buf *text = b->r->body;
	int rc = 0;

	if (text->len > LIMIT_REPOSITORY_ACCESS)
		rc = err_set(e, -EMSGSIZE, "the password, variables and keys exceed %u bytes",
			     LIMIT_REPOSITORY_ACCESS);
	else if (api_req_read(b->r, &repository_access_table, &body, NULL) < 0)
		rc = err_set(e, -EINVAL,
			     "invalid JSON: it needs Repository, and Password in base64");
	if (text->len)
		explicit_bzero(text->p, text->len);
	STRS_EACH (line, &body.environment) {
		if (strpbrk(line, "\r\n"))
			rc = err_set(e, -EINVAL, "the value of a variable has several lines");
		(void)buf_addf(&environment, "%s\n", line);
		explicit_bzero(line, strlen(line));
	}
	b->password = restic_password_decode(&body.password);
	repository->location = url_without_credentials(str_or_empty(body.url));
	repository->url = secret_take(&body.url);
	repository->environment = secret_bytes(environment.p, environment.len);
	repository->ssh_key = secret_take(&body.ssh_key);
	repository->known_hosts = TAKE_PTR(body.known_hosts);
	repository->ca = TAKE_PTR(body.ca);
	table_done(&repository_access_table, &body);
	if (rc == 0 && !b->password.n)
		rc = err_set(e, -EINVAL, "the repository's password is empty");
	return rc < 0 ? rc : engine_restic_check(repository, e);
}

/* ---- Opening ---- */

/* The purposes and the cost are fixed for good: a rebuild derives the keys of earlier releases. */
static void keys_derive(struct backup_request *b)
{
	json_auto_t *config = json_loadb(buf_text(&b->output), b->output.len, 0, NULL);
	const char *id = json_string_value(json_object_get(config, "id"));
	uint8_t root[SHA256_LEN], key[SHA256_LEN];
	char hex[2 * SHA256_LEN + 1];

	if (!restic_id_is_valid(id)) {
		(void)err_set(&b->r->err, -EIO, "restic has reported no ID for the repository");
		return;
	}
	b->access.repository.id = xstrdup(id);
	if (password_stretch(b->password.p, b->password.n, id, root, &b->r->err) < 0)
		return;
	crypto_derive(root, sizeof root, "shoal repository password", key);
	hex_encode(key, sizeof key, hex);
	b->access.repository.password = secret_bytes(hex, strlen(hex));
	crypto_derive(root, sizeof root, "shoal swarm state", key);
	b->access.state_key = secret_bytes(key, sizeof key);
	explicit_bzero(root, sizeof root);
	explicit_bzero(key, sizeof key);
	explicit_bzero(hex, sizeof hex);
}

static void config_read(struct backup_request *b, struct bytes password, int expected,
			backup_step *next)
{
	static const char *const args[] = {"cat", "config", NULL};

	backup_command(b,
		       &(struct restic_command){.args = args,
						.password = password,
						.read_only = true,
						.timeout_ms = LIMIT_REPOSITORY_OPEN_MS,
						.output_max = LIMIT_REPOSITORY_ACCESS},
		       expected, next);
}

static void config_received(struct backup_request *b);

static void repository_created(struct backup_request *b)
{
	config_read(b, b->password, 0, config_received);
}

static void config_received(struct backup_request *b)
{
	static const char *const args[] = {"init", NULL};

	if (b->status == 0)
		backup_work(b, keys_derive, b->then);
	else
		backup_command(b, &(struct restic_command){.args = args, .password = b->password},
			       -EEXIST, repository_created);
}

void backup_access_open(struct backup_request *b, bool create, backup_step *then)
{
	b->then = then;
	if (access_read(b, &b->r->err) < 0)
		api_reply_error(b->r, &b->r->err);
	else
		config_read(b, b->password, create ? -ENOENT : 0, config_received);
}

static void key_tried(struct backup_request *b)
{
	static const char *const args[] = {
		"key", "add", "--user=shoal", "--new-password-file", RESTIC_NEW_PASSWORD_FILE,
		NULL};

	if (b->status == 0)
		b->then(b);
	else if (b->access.repository.rehearsal)
		api_reply_fail(b->r, -EINVAL,
			       "the repository lacks the key of the swarm's nodes, and a rehearsal "
			       "adds none; run `shoal backup enable` on the real swarm first");
	else
		backup_command(
			b,
			&(struct restic_command){.args = args,
						 .password = b->password,
						 .new_password = b->access.repository.password},
			0, b->then);
}

void backup_access_add_key(struct backup_request *b, backup_step *then)
{
	b->then = then;
	config_read(b, (struct bytes){0}, -EKEYREJECTED, key_tried);
}

static void keys_received(struct backup_request *b)
{
	json_auto_t *keys = json_loadb(buf_text(&b->output), b->output.len, 0, NULL);

	for (size_t i = 0; i < json_array_size(keys); i++)
		if (json_is_true(json_object_get(json_array_get(keys, i), "current")))
			str_set(&b->access.repository.key,
				json_string_value(json_object_get(json_array_get(keys, i), "id")));
	b->then(b);
}

void backup_access_find_key(struct backup_request *b, backup_step *then)
{
	b->then = then;
	backup_command(
		b,
		&(struct restic_command){.args = (const char *[]){"key", "list", "--json", NULL},
					 .output_max = LIMIT_REPOSITORY_ACCESS},
		0, keys_received);
}
