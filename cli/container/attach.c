/*
 * `attach` and `start`.
 *
 * When attached to a container, both commands exit with its exit status.
 */
#include <string.h>

#include "base/mem.h"
#include "cli/call.h"
#include "cli/container/attached.h"
#include "cli/each.h"
#include "cli/message.h"

/* The container's settings and state that affect attaching. */
struct manner {
	bool tty, open_stdin, auto_remove;
	bool running, paused, restarting;
};

static bool attach_truth(const json_t *v, const char *a, const char *b)
{
	return json_is_true(json_object_get(json_object_get(v, a), b));
}

static int manner_get(struct cli *c, const char *name, struct manner *ret, struct err *e)
{
	auto_buf path = CALL_PATH;
	json_t *v = NULL;
	int rc;

	path_add(&path, "/containers/%/json", name);
	rc = call_json(c, buf_text(&path), 0, &v, e);
	*ret = (struct manner){
		.tty = attach_truth(v, "Config", "Tty"),
		.open_stdin = attach_truth(v, "Config", "OpenStdin"),
		.auto_remove = attach_truth(v, "HostConfig", "AutoRemove"),
		.running = attach_truth(v, "State", "Running"),
		.paused = attach_truth(v, "State", "Paused"),
		.restarting = attach_truth(v, "State", "Restarting"),
	};
	json_decref(v);
	return rc;
}

static int attach_stay(struct attached *a, struct cli *c)
{
	enum attached_end end = ATTACHED_ENDED;
	struct err e = ERR_INIT;
	int rc = attached_run(a, &end, &e);

	attached_close(a);
	if (rc < 0)
		return cli_fail(c, &e);
	return end == ATTACHED_DETACHED ? 0 : (int)a->code;
}

static int attach_attachable(const struct manner *m, bool input, struct err *e)
{
	if (!m->running)
		return err_set(e, -EINVAL, "cannot attach to a stopped container, start it first");
	if (m->paused)
		return err_set(e, -EINVAL, "cannot attach to a paused container, unpause it first");
	if (m->restarting)
		return err_set(e, -EINVAL,
			       "cannot attach to a restarting container, wait until it is running");
	if (m->tty && input && !isatty(STDIN_FILENO))
		return err_set(e, -ENOTTY, "the input device is not a TTY");
	return 0;
}

int cli_attach(struct cli *c, const struct flags *f)
{
	struct attached a = {.c = c,
			     .id = f->args[0],
			     .proxy = !flag_is_set(f, "sig-proxy") || flag_true(f, "sig-proxy"),
			     .detach = flag_text(f, "detach-keys")};
	struct err e = ERR_INIT;
	struct manner m;
	int rc = manner_get(c, f->args[0], &m, &e);

	if (rc < 0)
		return cli_fail(c, &e);
	a.tty = m.tty;
	a.input = m.open_stdin && !flag_true(f, "no-stdin");
	if (attach_attachable(&m, a.input, &e) < 0)
		return cli_fail(c, &e);
	if (attached_open(&a, m.auto_remove ? "removed" : "not-running", &e) == 0)
		return attach_stay(&a, c);
	attached_close(&a);
	return cli_fail(c, &e);
}

static int start_attached(struct cli *c, const struct flags *f)
{
	struct attached a = {.c = c, .id = f->args[0], .detach = flag_text(f, "detach-keys")};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;
	struct manner m;
	int rc = manner_get(c, f->args[0], &m, &e);

	if (rc < 0)
		return cli_fail(c, &e);
	a.tty = m.tty;
	a.proxy = !m.tty;
	a.input = m.open_stdin && flag_true(f, "interactive");
	path_add(&path, "/containers/%/start", f->args[0]);
	rc = attached_open(&a, m.auto_remove ? "removed" : "next-exit", &e);
	if (rc == 0)
		rc = call_do(c, "POST", buf_text(&path), NULL, &e);
	if (rc == 0)
		return attach_stay(&a, c);
	attached_close(&a);
	return cli_fail(c, &e);
}

int cli_start(struct cli *c, const struct flags *f)
{
	if (!flag_true(f, "attach") && !flag_true(f, "interactive"))
		return each_argument(c, f, "POST", "/containers/%/start", NULL);
	if (f->n_args == 1)
		return start_attached(c, f);
	cli_message(c, "you cannot start and attach multiple containers at once");
	return 1;
}
