/*
 * Listing a container's processes with the host's ps.
 *
 * This file runs ps and filters its output. See ps.h.
 */
#include "runtime/container/process/ps.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>

#include "base/mem.h"
#include "base/spawn.h"

#define PS_PATH "/usr/bin/ps"
#define ERRORS_MAX 512 /* bytes of stderr to keep */
#define BLANKS " \t\v\f\r"

/* ---- Running ps ---- */

int ps_run(char *const *argv, int timeout_ms, struct buf *ret, struct err *e)
{
	const struct spawn s = {
		.argv = (const char *const *)argv,
		.envp = (const char *[]){"PATH=/usr/bin:/bin", "LC_ALL=C.UTF-8", NULL},
		.path = PS_PATH,
		.stdio = {SPAWN_NULL, SPAWN_NULL, SPAWN_NULL}};
	auto_buf errors = BUF_INIT(ERRORS_MAX);
	int status = spawn_run(&s, timeout_ms, ret, &errors);

	if (status == -ETIMEDOUT)
		return err_set(e, status, "the host's ps timed out and was killed");
	if (status == -EMSGSIZE)
		return err_set(e, status,
			       "the output of the host's ps is too long; select fewer columns or "
			       "processes");
	if (status < 0)
		return err_code(e, status, "cannot execute the host's " PS_PATH);
	if (status == 0)
		return 0;
	buf_cut(&errors, strcspn(buf_text(&errors), "\n"));
	return err_set(e, -EINVAL, "%s", errors.len ? errors.p : "ps failed without a message");
}

/* ---- Parsing its output ---- */

/* Returns true if `pid` is in `pids`, a result of cgroup_pids(). */
static bool ps_has_pid(const struct buf *pids, long pid)
{
	const pid_t *v = (const pid_t *)pids->p;

	for (size_t i = 0; i < pids->len / sizeof(*v); i++)
		if (v[i] == pid)
			return true;
	return false;
}

/* Splits a line into at most `max` columns. The last one holds the rest of the line. */
static void split(const char *line, size_t len, size_t max, struct ps_row *ret)
{
	const char *end = line + len;

	*ret = (struct ps_row){.line = line, .len = len};
	while (ret->n < max) {
		struct ps_cell *cell = &ret->cells[ret->n];

		while (line < end && strchr(BLANKS, *line))
			line++;
		if (line == end)
			return;
		cell->p = line;
		while (line < end && (ret->n + 1 == max || !strchr(BLANKS, *line)))
			line++;
		cell->len = (size_t)(line - cell->p);
		ret->n++;
	}
}

static bool cell_is(const struct ps_cell *c, const char *text)
{
	return c->len == strlen(text) && memcmp(c->p, text, c->len) == 0;
}

int ps_table(const char *table, const struct buf *pids,
	     void (*row)(void *arg, const struct ps_row *r), void *arg, struct err *e)
{
	struct ps_row r;
	size_t len = strcspn(table, "\n"), columns, at = 0;
	bool before = false; /* the previous line belonged to the container */

	split(table, len, PS_COLUMNS_MAX, &r);
	columns = r.n;
	while (at < columns && !cell_is(&r.cells[at], "PID"))
		at++;
	if (at == columns)
		return err_set(e, -EINVAL, "Couldn't find PID field in ps output");
	row(arg, &r);
	for (table += len; *table; table += len) {
		table++;
		len = strcspn(table, "\n");
		split(table, len, columns, &r);
		if (r.n <= at)
			continue;
		if (!cell_is(&r.cells[at], "-"))
			before = ps_has_pid(pids, strtol(r.cells[at].p, NULL, 10));
		if (before)
			row(arg, &r);
	}
	return 0;
}

int ps_args_check(const char *args, struct err *e)
{
	for (const char *p = args; *p; p++)
		if ((unsigned char)*p < ' ' || *p == 0x7f)
			return err_set(e, -EINVAL,
				       "ps arguments must not contain control characters");
	for (const char *p = strchr(args, '='); p; p = strchr(p + 1, '=')) {
		const char *key = p, *title = p + 1 + strspn(p + 1, BLANKS);

		while (key > args && key[-1] != ' ')
			key--;
		if (strncmp(title, "PID", 3) == 0 && (p - key != 3 || strncmp(key, "pid", 3) != 0))
			return err_set(e, -EINVAL, "specifying \"%.*s=%.*s\" is not allowed",
				       (int)MIN_OF(p - key, 64L), key,
				       (int)MIN_OF(strcspn(title, " "), (size_t)64), title);
	}
	return 0;
}
