/*
 * `run` and `create`.
 *
 * Both create a container from flags. `run` also starts it and, unless detached, exits with its
 * exit status.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/limits/daemon.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/container/attached.h"
#include "cli/container/container_flags.h"
#include "cli/image/pull.h"
#include "cli/message.h"
#include "cli/refusal.h"
#include "cli/text.h"
#include "cli/views.h"

#define STATUS_CANNOT_EXECUTE 126
#define STATUS_NOT_FOUND 127

static int body_make(const struct flags *f, bool attached, struct buf *ret, struct err *e)
{
	struct container_create spec = {0};
	int rc = container_spec_fill(f, attached, &spec, e);

	if (rc == 0 && container_create_write(&spec, ret) < 0)
		rc = err_set(e, -EMSGSIZE, "the request is too large: more than %u bytes",
			     LIMIT_JSON_BODY);
	container_create_done(&spec);
	return rc;
}

/* Pulls the image. Progress goes to stderr, to keep it out of the container's output. */
static int run_pull(struct cli *c, const struct flags *f, struct err *e)
{
	return image_pull(c, f->args[0], flag_text(f, "platform"),
			  flag_true(f, "quiet") ? NULL : c->err, e);
}

static int call_create(struct cli *c, const struct flags *f, const struct buf *body,
		       struct id_view *ret, struct err *e)
{
	auto_buf path = CALL_PATH;

	path_add(&path, "/containers/create");
	if (flag_is_set(f, "name"))
		path_query(&path, "name", flag_text(f, "name"));
	if (flag_is_set(f, "platform"))
		path_query(&path, "platform", flag_text(f, "platform"));
	return call_read(c, "POST", buf_text(&path), body, &id_view_table, ret, e);
}

enum pull_when { PULL_MISSING, PULL_ALWAYS, PULL_NEVER };

static int run_pull_read(const struct flags *f, enum pull_when *ret, struct err *e)
{
	static const char *const names[] = {"missing", "always", "never"};
	const char *text = flag_text(f, "pull");

	*ret = PULL_MISSING;
	for (size_t i = 0; text && i < ARRAY_LEN(names); i++)
		if (strcmp(text, names[i]) == 0) {
			*ret = (enum pull_when)i;
			return 0;
		}
	return text && *text ? err_set(e, -EINVAL,
				       "invalid pull option: '%s': it must be always, missing or "
				       "never",
				       text)
			     : 0;
}

/* Creates the container, pulling its image as --pull requires. */
static int create_pulled(struct cli *c, const struct flags *f, const struct buf *body,
			 struct id_view *ret, struct err *e)
{
	enum pull_when when;
	int rc = run_pull_read(f, &when, e);

	if (rc == 0 && when == PULL_ALWAYS)
		rc = run_pull(c, f, e);
	if (rc == 0)
		rc = call_create(c, f, body, ret, e);
	/* A 404 can also mean a missing network. */
	if (rc != -ENOENT || when != PULL_MISSING || !refusal_is(c, e, REFUSAL_NO_IMAGE))
		return rc;
	if (!flag_true(f, "quiet"))
		cli_message(c, "Unable to find image '%s' locally", f->args[0]);
	rc = run_pull(c, f, e);
	return rc < 0 ? rc : call_create(c, f, body, ret, e);
}

/* Creates the --cidfile before the container, so that a failure leaves no container behind. */
static int id_file_open(const char *path, int *ret_fd, struct err *e)
{
	if (!path)
		return 0;
	*ret_fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
	if (*ret_fd < 0 && errno == EEXIST)
		return err_set(
			e, -EEXIST,
			"container ID file found, make sure the other container isn't running "
			"or delete %s",
			path);
	return *ret_fd < 0 ? err_sys(e, "failed to create the container ID file %s", path) : 0;
}

static int id_file_write(const char *path, int fd, const char *id, struct err *e)
{
	if (!path)
		return 0;
	if (!id)
		return unlink(path);
	return dprintf(fd, "%s", id) < 0 ? err_sys(e, "cannot write the container's ID to %s", path)
					 : 0;
}

static int run_create(struct cli *c, const struct flags *f, bool attached, struct id_view *ret,
		      struct err *e)
{
	const char *id_path = flag_text(f, "cidfile");
	auto_buf body = BUF_INIT(LIMIT_JSON_BODY);
	auto_close int fd = -1;
	int rc = body_make(f, attached, &body, e);

	if (rc == 0)
		rc = id_file_open(id_path, &fd, e);
	if (rc < 0)
		return rc;
	rc = create_pulled(c, f, &body, ret, e);
	if (rc == 0 && !ret->id)
		rc = err_set(e, -EPROTO, "the daemon's response has no container ID");
	if (rc < 0) {
		(void)id_file_write(id_path, fd, NULL, NULL);
		return rc;
	}
	STRS_EACH (text, &ret->warnings)
		cli_message(c, "WARNING: %s", text);
	return id_file_write(id_path, fd, ret->id, e);
}

/* Maps a start error to docker's exit status: 127 for a missing command, 126 if not executable. */
static int start_status(const struct err *e)
{
	if (refusal_is(NULL, e, REFUSAL_NO_COMMAND))
		return STATUS_NOT_FOUND;
	if (refusal_is(NULL, e, REFUSAL_NOT_EXECUTABLE))
		return STATUS_CANNOT_EXECUTE;
	return CLI_DAEMON_FAILED;
}

static int run_start(struct cli *c, const char *id, struct err *e)
{
	auto_buf path = CALL_PATH;

	path_add(&path, "/containers/%/start", id);
	return call_do(c, "POST", buf_text(&path), NULL, e);
}

static int run_failed(struct cli *c, const struct err *e, int status)
{
	cli_message_lines(c, "shoal: %s\n\nRun 'shoal run --help' for more information",
			  err_text(e));
	return status;
}

/* Returns true if --attach selects `stream`. The default is stdout and stderr. */
static bool run_wants(const struct flags *f, const char *stream)
{
	const struct strs *named = flag_list(f, "attach");

	STRS_EACH (name, named)
		if (strcasecmp(name, stream) == 0)
			return true;
	return !named->n && strcmp(stream, "stdin") != 0;
}

static int run_attached(struct cli *c, const struct flags *f, const char *id)
{
	struct attached a = {.c = c,
			     .id = id,
			     .input = run_wants(f, "stdin") || flag_true(f, "interactive"),
			     .mute = !run_wants(f, "stdout"),
			     .mute_err = !run_wants(f, "stderr"),
			     .detach = flag_text(f, "detach-keys"),
			     .tty = flag_true(f, "tty"),
			     .proxy = !flag_is_set(f, "sig-proxy") || flag_true(f, "sig-proxy")};
	enum attached_end end = ATTACHED_ENDED;
	struct err e = ERR_INIT;
	int status = CLI_DAEMON_FAILED;
	int rc = attached_open(&a, flag_true(f, "rm") ? "removed" : "next-exit", &e);

	if (rc == 0 && run_start(c, id, &e) < 0) {
		status = start_status(&e);
		rc = e.code;
	}
	if (rc == 0)
		rc = attached_run(&a, &end, &e);
	attached_close(&a);
	if (rc < 0)
		return run_failed(c, &e, status);
	return end == ATTACHED_DETACHED ? 0 : (int)a.code;
}

int cli_container_run(struct cli *c, const struct flags *f)
{
	struct id_view made = {0};
	struct err e = ERR_INIT;
	int status = 0;

	if (flag_true(f, "detach") && flag_list(f, "attach")->n) {
		(void)err_set(&e, -EINVAL, "Conflicting options: -a and -d");
		return run_failed(c, &e, CLI_DAEMON_FAILED);
	}
	if (flag_true(f, "tty") && flag_true(f, "interactive") && !flag_true(f, "detach") &&
	    !isatty(STDIN_FILENO)) {
		cli_message(c, "the input device is not a TTY");
		return 1;
	}
	if (run_create(c, f, !flag_true(f, "detach"), &made, &e) < 0)
		return run_failed(c, &e, CLI_DAEMON_FAILED);
	if (!flag_true(f, "detach"))
		status = run_attached(c, f, made.id);
	else if (run_start(c, made.id, &e) < 0)
		status = run_failed(c, &e, start_status(&e));
	else
		(void)fprintf(c->out, "%s\n", made.id);
	table_done(&id_view_table, &made);
	return status;
}

int cli_container_create(struct cli *c, const struct flags *f)
{
	struct id_view made = {0};
	struct err e = ERR_INIT;

	if (run_create(c, f, true, &made, &e) < 0)
		return cli_fail(c, &e);
	(void)fprintf(c->out, "%s\n", made.id);
	table_done(&id_view_table, &made);
	return 0;
}
