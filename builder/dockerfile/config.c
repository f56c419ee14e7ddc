/*
 * The instructions that change an image configuration, as the Dockerfile reference defines them.
 */
#include "builder/dockerfile/changes.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/limits/image.h"
#include "base/mem.h"
#include "base/parse.h"
#include "base/signal.h"
#include "builder/dockerfile/words.h"

#define BLANKS " \t"
#define PORTS 65536

static const char *const protocols[] = {"tcp", "udp", "sctp"};

struct changing {
	struct image_run *run;
	struct words_vars vars; /* an index of run->env */
	char *exposed;          /* see ports_exposed(); created on first use */
	bool dir_clean;         /* run->working_dir is already normalised */
	bool cmd_set;           /* one of the changes was CMD */
	bool only_check;        /* keep only the results that later changes depend on */
	struct err *e;
};

struct exec_form {
	struct strs words;
};
static const struct field exec_form_fields[] = {
	FIELD_STRS(struct exec_form, 0, words, "", 0),
};
static TABLE_DEFINE(exec_form, exec_form_fields, .transparent = true);

static void strs_replace(struct strs *to, struct strs *from)
{
	strs_done(to);
	*to = *from;
	*from = (struct strs){0};
}

/* Parses the exec form, ["a", "b"]. Returns false for anything else, which is the shell form. */
static bool exec_form(const char *text, struct strs *ret)
{
	struct exec_form form = {0};

	if (*text != '[' || json_read(&exec_form_table, text, strlen(text), &form, NULL) < 0)
		return false;
	*ret = form.words;
	return true;
}

static void command_read(const struct changing *c, const char *text, struct strs *ret)
{
	if (exec_form(text, ret) || !*text)
		return;
	STRS_EACH (word, &c->run->shell)
		strs_add(ret, word);
	if (c->run->shell.n == 0) {
		strs_add(ret, "/bin/sh");
		strs_add(ret, "-c");
	}
	strs_add(ret, text);
}

static int change_cmd(struct changing *c, const char *text)
{
	struct strs words = {0};

	command_read(c, text, &words);
	strs_replace(&c->run->cmd, &words);
	c->cmd_set = true;
	return 0;
}

/* Also clears an inherited CMD, whose arguments were meant for the old entrypoint. */
static int change_entrypoint(struct changing *c, const char *text)
{
	struct strs words = {0};

	command_read(c, text, &words);
	strs_replace(&c->run->entrypoint, &words);
	if (!c->cmd_set)
		strs_done(&c->run->cmd);
	return 0;
}

/* Returns the offset of the first blank or '=' outside quotes. */
static size_t key_length(const char *text)
{
	char quote = 0;
	size_t n = 0;

	for (; text[n] && (quote || !strchr(BLANKS "=", text[n])); n++) {
		if (text[n] == '\\' && quote != '\'' && text[n + 1])
			n++;
		else if (text[n] == quote)
			quote = 0;
		else if (!quote && (text[n] == '"' || text[n] == '\''))
			quote = text[n];
	}
	return n;
}

/* Parses "a=b c='d e'", or the legacy form "a b c" for one pair, into "NAME=value" strings. */
static int pairs_read(struct changing *c, const char *what, const char *text, struct strs *ret)
{
	size_t n = key_length(text);
	int rc;

	if (text[n] != '=') {
		auto_free char *value = NULL, *pair = NULL;
		const char *rest = text + n + strspn(text + n, BLANKS);

		if (!*rest)
			return err_set(c->e, -EINVAL, "%s must have two arguments", what);
		rc = words_whole(rest, &c->vars, &value, c->e);
		if (rc < 0)
			return rc;
		pair = xasprintf("%.*s=%s", (int)n, text, value);
		strs_add(ret, pair);
		return 0;
	}
	rc = words_split(text, &c->vars, ret, c->e);
	for (size_t i = 0; rc == 0 && i < ret->n; i++) {
		const char *equals = strchr(ret->v[i], '=');

		if (!equals || equals == ret->v[i])
			rc = err_set(
				c->e, -EINVAL,
				"syntax error - can't find = in \"%.100s\": %s takes name=value",
				ret->v[i], what);
	}
	return rc;
}

static int change_env(struct changing *c, const char *text)
{
	struct strs pairs = {0};
	int rc = pairs_read(c, "ENV", text, &pairs);

	for (size_t i = 0; rc == 0 && i < pairs.n; i++)
		words_vars_set(&c->vars, pairs.v[i]);
	strs_done(&pairs);
	return rc;
}

static int change_label(struct changing *c, const char *text)
{
	struct strs pairs = {0};
	int rc = pairs_read(c, "LABEL", text, &pairs);

	for (size_t i = 0; rc == 0 && !c->only_check && i < pairs.n; i++) {
		char *equals = strchr(pairs.v[i], '=');

		*equals = '\0';
		strmap_set(&c->run->labels, pairs.v[i], equals + 1);
	}
	strs_done(&pairs);
	return rc;
}

/* ---- Ports ---- */

struct ports {
	size_t first, last, protocol;
};

/* Parses a port or a range, such as "80" or "8000-8010/udp". */
static bool ports_read(const char *text, struct ports *ret)
{
	const char *end, *protocol;
	uint16_t first, last;

	if (port_range_parse(text, &end, &first, &last) < 0 || first == 0 || (*end && *end != '/'))
		return false;
	protocol = *end == '/' ? end + 1 : "tcp";
	*ret = (struct ports){.first = first, .last = last};
	while (ret->protocol < ARRAY_LEN(protocols) &&
	       strcmp(protocol, protocols[ret->protocol]) != 0)
		ret->protocol++;
	return ret->protocol < ARRAY_LEN(protocols);
}

/* Returns a table with one flag for each protocol and port, set if the port is exposed. */
static char *ports_exposed(struct changing *c)
{
	struct ports p;

	if (c->exposed)
		return c->exposed;
	c->exposed = xcalloc(ARRAY_LEN(protocols), PORTS);
	STRS_EACH (text, &c->run->exposed_ports)
		if (ports_read(text, &p))
			memset(c->exposed + p.protocol * PORTS + p.first, 1, p.last - p.first + 1);
	return c->exposed;
}

static int ports_add(struct changing *c, const char *text)
{
	struct ports p;
	char *exposed, *at;

	if (!ports_read(text, &p))
		return err_set(c->e, -EINVAL, "invalid port to expose: \"%.60s\"", text);
	exposed = ports_exposed(c) + p.protocol * PORTS;
	at = exposed + p.first;
	while ((at = memchr(at, 0, (size_t)(exposed + p.last + 1 - at)))) {
		char name[32];

		*at = 1;
		if (c->only_check)
			continue;
		(void)snprintf(name, sizeof name, "%d/%s", (int)(at - exposed),
			       protocols[p.protocol]);
		strs_add(&c->run->exposed_ports, name);
	}
	return 0;
}

static int change_expose(struct changing *c, const char *text)
{
	struct strs words = {0};
	int rc = words_split(text, &c->vars, &words, c->e);

	for (size_t i = 0; rc == 0 && i < words.n; i++)
		rc = ports_add(c, words.v[i]);
	strs_done(&words);
	return rc;
}

/* ---- Other instructions ---- */

static int change_volume(struct changing *c, const char *text)
{
	struct strs words = {0};
	int rc = exec_form(text, &words) ? 0 : words_split(text, &c->vars, &words, c->e);

	for (size_t i = 0; rc == 0 && i < words.n; i++) {
		if (!*words.v[i])
			rc = err_set(c->e, -EINVAL, "VOLUME specified can not be an empty string");
		else if (!c->only_check && !strs_has(&c->run->volumes, words.v[i]))
			strs_add(&c->run->volumes, words.v[i]);
	}
	strs_done(&words);
	return rc;
}

static int change_user(struct changing *c, const char *text)
{
	char *user = NULL;
	int rc = words_whole(text, &c->vars, &user, c->e);

	if (rc < 0)
		return rc;
	free(c->run->user);
	c->run->user = user;
	return 0;
}

/* Appends `path` to `clean`, which has no trailing slash, and resolves "." and "..". */
static void path_add(struct buf *clean, const char *path)
{
	size_t n;

	for (; *(path += strspn(path, "/")) && buf_status(clean) == 0; path += n) {
		n = strcspn(path, "/");
		if (n == 2 && strncmp(path, "..", n) == 0) {
			const char *slash = clean->len ? memrchr(clean->p, '/', clean->len) : NULL;

			buf_cut(clean, slash ? (size_t)(slash - clean->p) : 0);
		} else if (n != 1 || *path != '.') {
			(void)buf_addc(clean, '/');
			(void)buf_add(clean, path, n);
		}
	}
}

/* A relative path is resolved against the previous working directory. */
static int change_workdir(struct changing *c, const char *text)
{
	auto_free char *path = NULL;
	const char *before = c->run->working_dir;
	auto_buf clean = BUF_INIT(PATH_MAX - 1);
	int rc = words_whole(text, &c->vars, &path, c->e);

	if (rc < 0)
		return rc;
	if (*path != '/' && before && !c->dir_clean)
		path_add(&clean, before);
	else if (*path != '/' && before && before[1])
		(void)buf_adds(&clean, before);
	path_add(&clean, path);
	if (buf_status(&clean) < 0)
		return err_set(c->e, -EMSGSIZE, "the WORKDIR path is longer than %d bytes: %.60s",
			       PATH_MAX - 1, text);
	str_set(&c->run->working_dir, clean.len ? clean.p : "/");
	c->dir_clean = true;
	return 0;
}

static int change_stopsignal(struct changing *c, const char *text)
{
	auto_free char *name = NULL;
	int signal, rc = words_whole(text, &c->vars, &name, c->e);

	if (rc == 0 && signal_parse(name, &signal) < 0)
		return err_set(c->e, -EINVAL, "invalid signal: %.60s", name);
	if (rc == 0)
		str_set(&c->run->stop_signal, name);
	return rc;
}

static int change_onbuild(struct changing *c, const char *text)
{
	static const char *const refused[] = {"ONBUILD", "FROM", "MAINTAINER"};
	size_t n = strcspn(text, BLANKS);

	for (size_t i = 0; i < ARRAY_LEN(refused); i++)
		if (strlen(refused[i]) == n && strncasecmp(refused[i], text, n) == 0)
			return err_set(c->e, -EINVAL, "%s isn't allowed as an ONBUILD trigger",
				       refused[i]);
	strs_add(&c->run->on_build, text);
	return 0;
}

/* Parses leading options such as "--interval=30s", and advances `*text` past them. */
static int health_options(struct changing *c, struct image_health *h, const char **text)
{
	const struct {
		const char *name;
		int64_t *value;
	} options[] = {{"--interval=", &h->interval_ns},
		       {"--timeout=", &h->timeout_ns},
		       {"--start-period=", &h->start_period_ns},
		       {"--start-interval=", &h->start_interval_ns},
		       {"--retries=", &h->retries}};

	while (strncmp(*text, "--", 2) == 0) {
		size_t n = strcspn(*text, BLANKS), i = 0;
		auto_free char *option = xstrndup(*text, n);
		const char *value;
		char *end;

		while (i < ARRAY_LEN(options) &&
		       strncmp(option, options[i].name, strlen(options[i].name)) != 0)
			i++;
		if (i == ARRAY_LEN(options))
			return err_set(c->e, -EINVAL, "unknown HEALTHCHECK flag: %.60s", option);
		value = option + strlen(options[i].name);
		if (options[i].value == &h->retries)
			h->retries = strtoll(value, &end, 10);
		if (options[i].value == &h->retries ? !*value || *end || h->retries < 0
						    : duration_parse(value, options[i].value) < 0)
			return err_set(c->e, -EINVAL, "invalid value for HEALTHCHECK flag: %.60s",
				       option);
		*text += n + strspn(*text + n, BLANKS);
	}
	return 0;
}

static int health_test(struct changing *c, struct image_health *h, const char *text)
{
	size_t n = strcspn(text, BLANKS);
	struct strs words = {0};

	if (n == 4 && strncasecmp(text, "NONE", n) == 0 && !text[n]) {
		strs_add(&h->test, "NONE");
		return 0;
	}
	if (n != 3 || strncasecmp(text, "CMD", n) != 0 || !text[n])
		return err_set(c->e, -EINVAL,
			       "HEALTHCHECK requires NONE, or CMD followed by a command");
	text += n + strspn(text + n, BLANKS);
	if (exec_form(text, &words)) {
		strs_add(&h->test, "CMD");
		STRS_EACH (word, &words)
			strs_add(&h->test, word);
	} else {
		strs_add(&h->test, "CMD-SHELL");
		strs_add(&h->test, text);
	}
	strs_done(&words);
	return 0;
}

static int change_healthcheck(struct changing *c, const char *text)
{
	struct image_run made = {.healthcheck = xcalloc(1, sizeof *made.healthcheck)};
	struct image_health *before = c->run->healthcheck;
	int rc = health_options(c, made.healthcheck, &text);

	if (rc == 0)
		rc = health_test(c, made.healthcheck, text);
	if (rc == 0) {
		c->run->healthcheck = made.healthcheck;
		made.healthcheck = before;
	}
	table_done(&image_run_table, &made);
	return rc;
}

static int change_apply(struct changing *c, const char *line)
{
	static const struct {
		const char *name;
		int (*apply)(struct changing *c, const char *text);
	} known[] = {
		{"CMD", change_cmd},
		{"ENTRYPOINT", change_entrypoint},
		{"ENV", change_env},
		{"EXPOSE", change_expose},
		{"HEALTHCHECK", change_healthcheck},
		{"LABEL", change_label},
		{"ONBUILD", change_onbuild},
		{"STOPSIGNAL", change_stopsignal},
		{"USER", change_user},
		{"VOLUME", change_volume},
		{"WORKDIR", change_workdir},
	};
	size_t n = strcspn(line, BLANKS);
	const char *text = line + n + strspn(line + n, BLANKS);

	for (size_t i = 0; i < ARRAY_LEN(known); i++) {
		if (strlen(known[i].name) != n || strncasecmp(known[i].name, line, n) != 0)
			continue;
		/* CMD and ENTRYPOINT may be empty, which clears them. */
		if (!*text && i > 1)
			return err_set(c->e, -EINVAL, "%s requires at least one argument",
				       known[i].name);
		return known[i].apply(c, text);
	}
	return err_set(c->e, -EINVAL,
		       "%.*s is not a valid change command: use CMD, ENTRYPOINT, ENV, EXPOSE, "
		       "HEALTHCHECK, LABEL, ONBUILD, STOPSIGNAL, USER, VOLUME or WORKDIR",
		       (int)MIN_OF(n, (size_t)40), line);
}

/* Joins continuation lines, and skips comments and blank lines. */
static int changes_apply_text(struct changing *c, const char *text)
{
	auto_buf line = BUF_INIT(LIMIT_IMAGE_CONFIG);
	int rc = 0;

	while (rc == 0 && *text) {
		size_t n = strcspn(text, "\n"), len = n;
		bool goes_on;

		while (len && isspace((unsigned char)text[len - 1]))
			len--;
		if (line.len == 0 && text[strspn(text, BLANKS)] == '#')
			len = 0;
		goes_on = len && text[len - 1] == '\\';
		(void)buf_add(&line, text, goes_on ? len - 1 : len);
		text += n + (text[n] == '\n');
		if (goes_on && *text)
			continue;
		if (buf_status(&line) < 0)
			return err_set(c->e, -EMSGSIZE, "a change is longer than %u bytes",
				       LIMIT_IMAGE_CONFIG);
		if (buf_text(&line)[strspn(buf_text(&line), BLANKS)])
			rc = change_apply(c, line.p + strspn(line.p, BLANKS));
		buf_reset(&line);
	}
	return rc;
}

static int changes_run(struct changing *c, const struct strs *changes)
{
	int rc = 0;

	words_vars_init(&c->vars, &c->run->env);
	for (size_t i = 0; rc == 0 && i < changes->n; i++)
		rc = changes_apply_text(c, changes->v[i]);
	words_vars_done(&c->vars);
	free(c->exposed);
	return rc;
}

int image_changes_apply(const struct strs *changes, struct image_run *run, struct err *e)
{
	struct changing c = {.run = run, .e = e};

	return changes_run(&c, changes);
}

int image_changes_check(const struct strs *changes, struct err *e)
{
	struct image_run run = {0};
	struct changing c = {.run = &run, .only_check = true, .e = e};
	size_t total = 0;
	int rc;

	STRS_EACH (text, changes)
		total += strlen(text);
	if (total > LIMIT_IMAGE_CHANGES)
		return err_set(e, -EMSGSIZE, "the changes exceed %u KiB in total",
			       LIMIT_IMAGE_CHANGES >> 10);
	rc = changes_run(&c, changes);
	table_done(&image_run_table, &run);
	return rc;
}
