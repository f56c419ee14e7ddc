/*
 * `stack follow`, `following`, `poll`, `resume` and `unfollow`.
 */
#include "cli/stack/stack_follow.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "base/id.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/format/listing.h"
#include "cli/service/progress.h"
#include "cli/text.h"

#define KEY_BYTES 32

static int follow_fail(struct cli *c, struct err *e)
{
	if (e->code == -ENOENT && strstr(err_text(e), "page not found"))
		(void)err_set(e, -ENOSYS,
			      "this daemon's version of Shoal cannot follow a git branch: upgrade "
			      "all managers first");
	return cli_fail(c, e);
}

int stack_follows_get(struct cli *c, const char *stack, struct follow_views *ret, struct err *e)
{
	auto_buf path = CALL_PATH;

	path_add(&path, "/follows");
	if (stack)
		path_query(&path, "stack", stack);
	return call_get(c, buf_text(&path), &follow_views_table, ret, e);
}

static void commit_warnings_print(struct cli *c, const struct stack_commit *commit)
{
	auto_free char *plain = text_plain_lines(str_or_empty(commit->warnings));

	if (*plain)
		(void)fprintf(c->err, "Commit %.*s has warnings:\n%s\n", COMMIT_SHORT, commit->id,
			      plain);
}

/*
 * Prints the latest commit's warnings, and why it has failed or the stack gets no commits. Returns
 * whether there is such a reason.
 */
static bool follow_trouble_print(struct cli *c, const struct follow_view *v)
{
	const struct commit_view *last = v->commits.n ? v->commits.v : NULL;
	auto_free char *text = NULL, *plain = NULL;

	if (last)
		commit_warnings_print(c, &last->commit);
	if (v->message)
		text = xasprintf("New commits of stack %s are not deployed%s: %s", v->stack,
				 strcmp(str_or_empty(v->state), "failing") == 0
					 ? ", and the managers keep trying"
					 : "",
				 v->message);
	else if (last && last->message)
		text = xasprintf("Commit %.*s of stack %s has failed: %s", COMMIT_SHORT,
				 last->commit.id, v->stack, last->message);
	else
		return false;
	plain = text_plain_lines(text);
	(void)fprintf(c->err, "%s\n", plain);
	return true;
}

static void follow_commit_print(struct cli *c, const struct commit_view *last)
{
	auto_free char *subject = text_plain(str_or_empty(last->commit.subject), "");

	(void)fprintf(c->out, "Commit %.*s (%s) ", COMMIT_SHORT, last->commit.id, subject);
	if (last->version)
		(void)fprintf(c->out, "is version %" PRIu64 " of the stack.\n", last->version);
	else
		(void)fputs("does not change the stack.\n", c->out);
}

/* Waits for the poll and its deployment, but not for the services. Returns the exit status. */
static int follow_wait(struct cli *c, const struct flags *f)
{
	bool waits = !flag_true(f, "detach");
	int64_t outage = 0;
	int status = 0;

	while (waits) {
		struct follow_views all = {0};
		struct err e = ERR_INIT;
		int rc = stack_follows_get(c, f->args[0], &all, &e);

		if (rc == 0 && !all.list.n)
			rc = err_set(&e, -ENOENT, FOLLOW_MISSING, f->args[0]);
		waits = progress_outage_wait(c, &outage, rc, &e) ||
			(rc == 0 && all.list.v->pending);
		if (waits)
			(void)poll(NULL, 0, PROGRESS_POLL_MS);
		else if (rc < 0)
			status = cli_fail(c, &e);
		else if (follow_trouble_print(c, all.list.v))
			status = 1;
		else if (all.list.v->commits.n)
			follow_commit_print(c, all.list.v->commits.v);
		table_done(&follow_views_table, &all);
	}
	return status;
}

int cli_stack_follow(struct cli *c, const struct flags *f)
{
	struct follow_body body = {.spec = {.url = f->args[1],
					    .branch = (char *)flag_text(f, "branch"),
					    .file = (char *)flag_text(f, "file"),
					    .interval = flag_get(f, "interval")->number,
					    .credential = (char *)flag_text(f, "credential"),
					    .build = flag_true(f, "build"),
					    .prune = flag_true(f, "prune")}};
	char key[2 * KEY_BYTES + 1];
	uint8_t bytes[KEY_BYTES];
	auto_buf path = CALL_PATH;
	auto_buf json = BUF_INIT(0);
	struct err e = ERR_INIT;

	if (flag_is_set(f, "interval") && !body.spec.interval)
		body.spec.interval = -1; /* to the managers, 0 would mean the default */
	if (flag_true(f, "webhook")) {
		random_bytes(bytes, sizeof bytes);
		hex_encode(bytes, sizeof bytes, key);
		body.hook_key = key;
	}
	path_add(&path, "/follows/%", f->args[0]);
	if (call_body(&follow_body_table, &body, &json, &e) < 0 ||
	    call_warned(c, "PUT", buf_text(&path), &json, &e) < 0)
		return follow_fail(c, &e);
	if (body.hook_key)
		(void)fprintf(c->out, "Webhook path: /follows/%s/webhook\nWebhook key:  %s\n",
			      f->args[0], key);
	(void)fflush(c->out);
	return follow_wait(c, f);
}

/* Returns the exit status. */
static int follow_call(struct cli *c, const struct flags *f, const char *method,
		       const char *pattern)
{
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	path_add(&path, pattern, f->args[0]);
	return call_do(c, method, buf_text(&path), NULL, &e) < 0 ? follow_fail(c, &e) : 0;
}

int cli_stack_poll(struct cli *c, const struct flags *f)
{
	int status = follow_call(c, f, "POST", "/follows/%/poll");

	return status ? status : follow_wait(c, f);
}

int cli_stack_resume(struct cli *c, const struct flags *f)
{
	return follow_call(c, f, "POST", "/follows/%/resume");
}

int cli_stack_unfollow(struct cli *c, const struct flags *f)
{
	return follow_call(c, f, "DELETE", "/follows/%");
}

static const struct column following_columns[] = {
	{"Stack", "STACK", true},        {"URL", "URL", true},        {"Branch", "BRANCH", true},
	{"State", "STATE", true},        {"Commit", "COMMIT", true},  {"Result", "RESULT", true},
	{"LastPoll", "LAST POLL", true}, {"Caller", "CALLER", false}, {"Message", "MESSAGE", false},
};

static void following_row_fill(json_t *row, const struct follow_view *v)
{
	char since[TEXT_SHORT];

	cell_text(row, "Stack", v->stack);
	cell_text(row, "URL", v->spec.url);
	cell_text(row, "Branch", v->spec.branch ? v->spec.branch : "(default)");
	cell_text(row, "State", v->deploying ? "deploying" : v->state);
	cell_text(row, "Caller", v->author);
	if (v->commits.n) {
		cell_format(row, "Commit", "%.*s", COMMIT_SHORT, v->commits.v->commit.id);
		cell_text(row, "Result", v->commits.v->result);
	}
	cell_text(row, "Message", v->message || !v->commits.n ? v->message : v->commits.v->message);
	duration_human(clock_wall_ns() - v->polled, since);
	if (v->polled)
		cell_format(row, "LastPoll", "%s ago", since);
}

int cli_stack_following(struct cli *c, const struct flags *f)
{
	const char *only = f->n_args ? f->args[0] : NULL;
	struct follow_views all = {0};
	struct err e = ERR_INIT;
	struct listing l;
	int status = stack_follows_get(c, only, &all, &e);

	if (status == 0 && only && !all.list.n)
		status = err_set(&e, -ENOENT, FOLLOW_MISSING, only);
	if (status < 0)
		return follow_fail(c, &e);
	listing_init(&l, following_columns, ARRAY_LEN(following_columns), "Stack");
	LIST_EACH (v, &all.list)
		following_row_fill(listing_row(&l), v);
	status = listing_print(c, &l, f);
	if (only)
		(void)follow_trouble_print(c, all.list.v);
	listing_done(&l);
	table_done(&follow_views_table, &all);
	return status;
}
