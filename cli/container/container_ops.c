/*
 * `wait`, `rename` and `port`.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "cli/call.h"
#include "cli/text.h"

static int wait_one(struct cli *c, const char *name, struct err *e)
{
	auto_buf path = CALL_PATH;
	struct http_answer answer;
	json_t *v, *why;
	int rc;

	path_add(&path, "/containers/%/wait", name);
	rc = call_send(c, "POST", buf_text(&path), NULL, &answer, e);
	if (rc < 0)
		return rc;
	v = json_loadb(buf_text(&answer.body), answer.body.len, 0, NULL);
	why = json_object_get(json_object_get(v, "Error"), "Message");
	if (!v)
		rc = err_set(e, -EPROTO,
			     "cannot parse the daemon's response to the wait request for %s", name);
	else if (json_string_length(why))
		rc = err_set(e, -EREMOTEIO, "%s", json_string_value(why));
	else
		(void)fprintf(c->out, "%" JSON_INTEGER_FORMAT "\n",
			      json_integer_value(json_object_get(v, "StatusCode")));
	(void)fflush(c->out); /* the next wait may block for a long time */
	json_decref(v);
	http_answer_done(&answer);
	return rc;
}

int cli_wait(struct cli *c, const struct flags *f)
{
	int status = 0;

	for (size_t i = 0; i < f->n_args; i++) {
		struct err e = ERR_INIT;

		if (wait_one(c, f->args[i], &e) < 0)
			status = cli_fail(c, &e);
	}
	return status;
}

int cli_rename(struct cli *c, const struct flags *f)
{
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;

	path_add(&path, "/containers/%/rename", f->args[0]);
	path_query(&path, "name", f->args[1]);
	return call_do(c, "POST", buf_text(&path), NULL, &e) < 0 ? cli_fail(c, &e) : 0;
}

/* port */

static int lines_order(const void *a, const void *b)
{
	return text_natural(*(const char *const *)a, *(const char *const *)b);
}

static void bindings_add(struct strs *lines, const char *port, const json_t *bindings)
{
	const json_t *b;
	size_t i;

	json_array_foreach (bindings, i, b) {
		const char *ip = json_string_value(json_object_get(b, "HostIp"));
		const char *host = json_string_value(json_object_get(b, "HostPort"));
		bool v6 = ip && strchr(ip, ':');
		auto_free char *line = xasprintf(
			"%s%s%s%s%s:%s", str_or_empty(port), port ? " -> " : "", v6 ? "[" : "",
			str_or_empty(ip), v6 ? "]" : "", str_or_empty(host));

		strs_add(lines, line);
	}
}

static int ports_collect(const json_t *ports, const struct flags *f, struct strs *ret,
			 struct err *e)
{
	const char *wanted = f->n_args > 1 ? f->args[1] : NULL;
	auto_free char *key = !wanted || strchr(wanted, '/') ? NULL : xasprintf("%s/tcp", wanted);
	const char *port;
	json_t *bindings;

	json_object_foreach ((json_t *)(uintptr_t)ports, port, bindings) {
		if (!wanted || strcmp(port, key ? key : wanted) == 0)
			bindings_add(ret, wanted ? NULL : port, bindings);
	}
	if (!wanted && ret->n)
		qsort(ret->v, ret->n, sizeof *ret->v, lines_order);
	if (wanted && !ret->n)
		return err_set(e, -ENOENT, "Error: No public port '%s' published for %s", wanted,
			       f->args[0]);
	return 0;
}

int cli_port(struct cli *c, const struct flags *f)
{
	auto_buf path = CALL_PATH;
	struct strs lines = {0};
	struct err e = ERR_INIT;
	json_t *v = NULL;
	int rc;

	path_add(&path, "/containers/%/json", f->args[0]);
	rc = call_json(c, buf_text(&path), 0, &v, &e);
	if (rc == 0)
		rc = ports_collect(json_object_get(json_object_get(v, "NetworkSettings"), "Ports"),
				   f, &lines, &e);
	STRS_EACH (line, &lines)
		(void)fprintf(c->out, "%s\n", line);
	strs_done(&lines);
	json_decref(v);
	return rc < 0 ? cli_fail(c, &e) : 0;
}
