/*
 * swarm backup and restore. A backup is written to a file without a name or a neighbour, read back
 * from the disk and checked, and only then gets its name; so a file with that name is always whole.
 * The key is the operator's: in a file, or shown once.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/id.h"
#include "base/limits/raft.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/swarm/swarm_report.h"
#include "cli/text.h"
#include "model/wire/backup.h"
#include "model/value/token.h"

#define KEY_HEADER "X-Shoal-Backup-Key: "

/* The key */

struct key {
	char text[UNLOCK_TEXT_LEN + 1];
	char header[sizeof KEY_HEADER + UNLOCK_TEXT_LEN];
	struct seal_key *seal;
	bool made; /* just now */
};

static void key_done(struct key *k)
{
	seal_key_unref(k->seal);
	explicit_bzero(k, sizeof *k);
}

static int backup_key_parse(struct key *k, const char *text, struct err *e)
{
	uint8_t bytes[UNLOCK_KEY_LEN];
	int rc;

	(void)snprintf(k->text, sizeof k->text, "%.*s", (int)strcspn(text, " \t\r\n"), text);
	rc = unlock_key_parse(k->text, bytes, e);
	if (rc == 0)
		k->seal = seal_key_from(bytes);
	explicit_bzero(bytes, sizeof bytes);
	(void)snprintf(k->header, sizeof k->header, KEY_HEADER "%s", k->text);
	return rc;
}

static int backup_key_make(struct key *k, struct err *e)
{
	uint8_t bytes[UNLOCK_KEY_LEN];
	char text[UNLOCK_TEXT_LEN + 1];
	int rc;

	random_bytes(bytes, sizeof bytes);
	unlock_key_format(bytes, text);
	explicit_bzero(bytes, sizeof bytes);
	k->made = true;
	rc = backup_key_parse(k, text, e);
	explicit_bzero(text, sizeof text);
	return rc;
}

static int key_load(struct key *k, const char *path, struct err *e)
{
	auto_buf text = BUF_SECRET(4096);
	int rc = file_read_at(AT_FDCWD, path, &text);

	if (rc < 0)
		return rc == -ENOENT ? rc : err_code(e, rc, "cannot read the key in %s", path);
	rc = backup_key_parse(k, buf_text(&text), e);
	return rc < 0 ? err_wrap(e, "%s", path) : 0;
}

/* A file that is not there yet gets a new key, before anything is sealed with it. */
static int key_for_backup(struct key *k, const char *path, struct err *e)
{
	auto_free char *line = NULL;
	int rc = path ? key_load(k, path, e) : -ENOENT;

	if (rc != -ENOENT)
		return rc;
	rc = backup_key_make(k, e);
	if (rc < 0 || !path)
		return rc;
	line = xasprintf("%s\n", k->text);
	rc = file_write_atomic(AT_FDCWD, path, line, strlen(line), 0600);
	explicit_bzero(line, strlen(line));
	return rc < 0 ? err_code(e, rc, "cannot write the new key to %s", path) : 0;
}

/* Without a file it is read from the standard input, so that it stands in no list of processes. */
static int key_for_restore(struct cli *c, struct key *k, const char *path, struct err *e)
{
	char line[256];
	int rc;

	if (path) {
		rc = key_load(k, path, e);
		return rc == -ENOENT ? err_set(e, rc, "there is no key in %s", path) : rc;
	}
	if (isatty(STDIN_FILENO))
		(void)fprintf(c->err, "Key of the backup (SWMKEY-1-...): ");
	if (!fgets(line, sizeof line, stdin))
		return err_set(e, -EINVAL,
			       "the backup's key is missing: name its file with "
			       "--key-file, or give it on the standard input");
	rc = backup_key_parse(k, line, e);
	explicit_bzero(line, sizeof line);
	return rc;
}

/* Reading a backup to its end */

struct check {
	struct backup_head head;
	uint64_t bytes;
};

static int check_head(void *arg, const struct backup_head *head, struct err *e)
{
	(void)e;
	table_copy(&backup_head_table, &((struct check *)arg)->head, head);
	return 0;
}

static int check_state(void *arg, const void *p, size_t n, struct err *e)
{
	(void)p;
	(void)e;
	((struct check *)arg)->bytes += n;
	return 0;
}

static int backup_check(int fd, struct seal_key *key, struct check *ret, struct err *e)
{
	struct backup_reader_ops ops = {.arg = ret, .head = check_head, .state = check_state};
	struct backup_reader *r = backup_reader_new(key, &ops);
	auto_free char *piece = xmalloc(LIMIT_BACKUP_PIECE);
	ssize_t n = 1;
	int rc = lseek(fd, 0, SEEK_SET) < 0 ? err_sys(e, "cannot read it again") : 0;

	while (rc == 0 && n > 0) {
		n = read(fd, piece, LIMIT_BACKUP_PIECE);
		if (n < 0)
			rc = err_sys(e, "cannot read it again");
		else if (n > 0)
			rc = backup_reader_feed(r, piece, (size_t)n, e);
	}
	if (rc == 0)
		rc = backup_reader_finish(r, e);
	backup_reader_free(r);
	return rc;
}

/* The file */

struct target {
	const char *path;
	char *dir, *temporary; /* the neighbour; NULL while the file has no name at all */
	int fd;
};

static int target_open(struct target *t, struct err *e)
{
	auto_free char *copy = xstrdup(t->path);

	t->dir = xstrdup(dirname(copy));
	t->fd = open(t->dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
	if (t->fd >= 0)
		return 0;
	if (errno != EOPNOTSUPP && errno != EISDIR && errno != EINVAL)
		return err_sys(e, "cannot write to %s", t->dir);
	t->temporary = xasprintf("%s.XXXXXX", t->path); /* a file system that cannot do it */
	t->fd = mkostemp(t->temporary, O_CLOEXEC);
	if (t->fd >= 0)
		return 0;
	free(TAKE_PTR(t->temporary));
	return err_sys(e, "cannot write to %s", t->dir);
}

static void target_close(struct target *t)
{
	if (t->temporary)
		(void)unlink(t->temporary);
	if (t->fd >= 0)
		(void)close(t->fd);
	free(t->temporary);
	free(t->dir);
}

static int target_link(struct target *t, struct err *e)
{
	auto_free char *self = xasprintf("/proc/self/fd/%d", t->fd);

	if (t->temporary)
		return 0;
	t->temporary = xasprintf("%s.%ld", t->path, (long)getpid());
	if (linkat(AT_FDCWD, self, AT_FDCWD, t->temporary, AT_SYMLINK_FOLLOW) == 0)
		return 0;
	free(TAKE_PTR(t->temporary));
	return err_sys(e, "cannot rename the backup to %s", t->path);
}

/* It replaces an older backup of that name in one step. */
static int backup_target_name(struct target *t, struct err *e)
{
	auto_close int dir = -1;
	int rc = target_link(t, e);

	if (rc < 0)
		return rc;
	if (rename(t->temporary, t->path) < 0)
		return err_sys(e, "cannot rename the backup to %s", t->path);
	free(TAKE_PTR(t->temporary));
	dir = open(t->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return dir < 0 || fsync(dir) < 0 ? err_sys(e, "cannot write %s to the disk", t->dir) : 0;
}

/*
 * The backup must not replace a key: neither its own, under whatever name, nor that of other
 * backups. Its own exists by now, so looking at the target's content covers both.
 */
static int target_check(const struct target *t, struct err *e)
{
	struct key key = {0};
	struct stat st;
	bool is_key = stat(t->path, &st) == 0 && S_ISREG(st.st_mode) &&
		      key_load(&key, t->path, &(struct err){0}) == 0;

	key_done(&key);
	if (!is_key)
		return 0;
	return err_set(e, -EINVAL,
		       "cannot write the backup to %s: that file holds the key of backups, which "
		       "could not be read without it; choose another name",
		       t->path);
}

/* swarm backup */

static int backup_sink(const void *p, size_t n, void *data)
{
	return file_write_fd(((struct target *)data)->fd, p, n);
}

static int backup_fetch(struct cli *c, struct target *t, const struct key *key, struct err *e)
{
	const char *const headers[] = {key->header, NULL};
	auto_buf path = CALL_PATH;
	struct http_call call = {
		.method = "POST", .headers = headers, .sink = backup_sink, .data = t};
	struct http_client *http;
	struct http_answer answer;
	int rc = call_client(c, &http, e);

	path_add(&path, "/swarm/backup");
	call.path = buf_text(&path);
	if (rc == 0)
		rc = http_client_call(http, &call, &answer, e);
	if (rc < 0)
		return rc;
	rc = call_refusal(&answer, e);
	http_answer_done(&answer);
	if (rc == 0 && fsync(t->fd) < 0)
		rc = err_sys(e, "cannot write %s to the disk", t->path);
	return rc;
}

/* From the disk, as far as the kernel lets go of what it has just written there. */
static int backup_verify(struct target *t, const struct key *key, struct check *ret, struct err *e)
{
	(void)posix_fadvise(t->fd, 0, 0, POSIX_FADV_DONTNEED);
	if (backup_check(t->fd, key->seal, ret, e) < 0)
		return err_wrap(e,
				"the backup was discarded: what was written cannot be read back");
	return 0;
}

static void backup_print(struct cli *c, const struct flags *f, const struct key *key,
			 const struct check *check)
{
	const struct recovery_count *n = &check->head.count;
	char size[TEXT_SHORT];

	size_human((double)check->bytes, 3, size);
	(void)fprintf(c->out,
		      "%s: %s of state, read back and checked: %" PRIu64 " services, %" PRIu64
		      " networks, %" PRIu64 " secrets, %" PRIu64 " configs, %" PRIu64 " nodes\n",
		      f->args[0], size, n->services, n->networks, n->secrets, n->configs, n->nodes);
	if (!key->made)
		return;
	if (flag_text(f, "key-file"))
		(void)fprintf(c->out, "Its new key is in %s: keep a copy of that file elsewhere.\n",
			      flag_text(f, "key-file"));
	else
		(void)fprintf(c->out,
			      "\nThis is its key. It is shown only now, and without it nobody can "
			      "read the backup:\n\n    %s\n",
			      key->text);
}

int cli_swarm_backup(struct cli *c, const struct flags *f)
{
	struct target t = {.path = f->args[0], .fd = -1};
	struct check check = {0};
	struct key key = {0};
	struct err e = ERR_INIT;
	int rc = target_open(&t, &e);

	if (rc == 0)
		rc = key_for_backup(&key, flag_text(f, "key-file"), &e);
	if (rc == 0)
		rc = target_check(&t, &e);
	if (rc == 0)
		rc = backup_fetch(c, &t, &key, &e);
	if (rc == 0)
		rc = backup_verify(&t, &key, &check, &e);
	if (rc == 0)
		rc = backup_target_name(&t, &e);
	if (rc == 0)
		backup_print(c, f, &key, &check);
	target_close(&t);
	key_done(&key);
	table_done(&backup_head_table, &check.head);
	return rc < 0 ? cli_fail(c, &e) : 0;
}

/* swarm restore */

static ssize_t restore_source(void *p, size_t len, void *data)
{
	ssize_t n = read(*(int *)data, p, len);

	return n < 0 ? -errno : n;
}

static void restore_path(const struct flags *f, struct buf *path)
{
	static const char *const names[][2] = {{"listen-addr", "listenAddr"},
					       {"advertise-addr", "advertiseAddr"},
					       {"data-path-addr", "dataPathAddr"},
					       {"availability", "availability"}};

	path_add(path, "/swarm/restore");
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (flag_text(f, names[i][0]))
			path_query(path, names[i][1], flag_text(f, names[i][0]));
	if (flag_true(f, "take-over"))
		path_query(path, "takeOver", "1");
	if (flag_true(f, "dry-run"))
		path_query(path, "dryRun", "1");
}

static int restore_send(struct cli *c, const struct flags *f, int fd, const struct key *key,
			struct recovery_report *ret, struct err *e)
{
	const char *const headers[] = {key->header, NULL};
	auto_buf path = CALL_PATH;
	struct http_call call = {.method = "POST",
				 .headers = headers,
				 .source = restore_source,
				 .data = &fd,
				 .body_type = "application/octet-stream"};
	struct http_client *http;
	struct http_answer answer;
	int rc = call_client(c, &http, e);

	restore_path(f, &path);
	call.path = buf_text(&path);
	if (rc < 0)
		return rc;
	rc = http_client_call(http, &call, &answer, e);
	if (rc < 0)
		return rc;
	rc = call_refusal(&answer, e);
	if (rc == 0)
		rc = json_read(&recovery_report_table, buf_text(&answer.body), answer.body.len, ret,
			       e);
	http_answer_done(&answer);
	return rc;
}

static void restore_print(struct cli *c, const struct flags *f, const struct recovery_report *r)
{
	report_kept(c, r);
	report_lost(c, r, !flag_true(f, "dry-run"));
	if (flag_true(f, "take-over"))
		(void)fprintf(
			c->out,
			"\nA take-over undoes all changes since the backup, also those to "
			"nodes and tokens:\n"
			"  * Nodes that joined since are not called and keep running their "
			"tasks, so a replica can run\n    twice. Run `swarm leave --force` on "
			"them, and join them again.\n"
			"  * Nodes that were removed since are listed again. Remove them with "
			"`node rm --force`.\n"
			"  * Join tokens that were rotated since are valid again. Rotate them "
			"with `swarm join-token --rotate`.\n");
	if (flag_true(f, "dry-run")) {
		(void)fprintf(c->out, "\nThe backup is whole. Nothing was changed.\n");
		return;
	}
	(void)fprintf(c->out,
		      "\nThis node (%s) is the only manager of the restored swarm. Its join "
		      "tokens are those of\nthe old one: shoal swarm join-token worker\n",
		      r->node);
}

int cli_swarm_restore(struct cli *c, const struct flags *f)
{
	auto_close int fd = open(f->args[0], O_RDONLY | O_CLOEXEC);
	struct recovery_report report = {0};
	struct check check = {0};
	struct key key = {0};
	struct err e = ERR_INIT;
	int rc = fd < 0 ? err_sys(&e, "cannot open %s", f->args[0]) : 0;

	if (rc == 0)
		rc = key_for_restore(c, &key, flag_text(f, "key-file"), &e);
	if (rc == 0) /* before the daemon is asked for anything */
		rc = backup_check(fd, key.seal, &check, &e);
	if (rc == 0 && lseek(fd, 0, SEEK_SET) < 0)
		rc = err_sys(&e, "cannot read %s again", f->args[0]);
	if (rc == 0)
		rc = restore_send(c, f, fd, &key, &report, &e);
	if (rc == 0)
		restore_print(c, f, &report);
	key_done(&key);
	table_done(&backup_head_table, &check.head);
	table_done(&recovery_report_table, &report);
	return rc < 0 ? cli_fail(c, &e) : 0;
}
