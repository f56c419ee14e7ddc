/*
 * Copying flag values into specs. See spec_flags.h.
 */
#include "cli/spec/spec_flags.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/text/encoding.h"
#include "base/text/lines.h"
#include "cli/spec/spec_parse.h"

void spec_opt_i64(int64_t **dst, const struct flags *f, const char *name)
{
	if (!flag_is_set(f, name))
		return;
	free(*dst);
	*dst = xmemdup(&flag_get(f, name)->number, sizeof **dst);
}

void spec_opt_u64(uint64_t **dst, const struct flags *f, const char *name)
{
	spec_opt_i64((int64_t **)dst, f, name);
}

void spec_opt_bool(bool **dst, const struct flags *f, const char *name)
{
	bool value = flag_true(f, name);

	if (!flag_is_set(f, name))
		return;
	free(*dst);
	*dst = xmemdup(&value, sizeof value);
}

void spec_bool(bool *dst, const struct flags *f, const char *name)
{
	if (flag_is_set(f, name))
		*dst = flag_true(f, name);
}

void spec_text(char **dst, const struct flags *f, const char *name)
{
	if (flag_is_set(f, name))
		str_set(dst, flag_text(f, name));
}

void spec_number(int64_t *dst, const struct flags *f, const char *name)
{
	if (flag_is_set(f, name))
		*dst = flag_get(f, name)->number;
}

void spec_list(struct strs *dst, const struct flags *f, const char *name)
{
	STRS_EACH (item, flag_list(f, name))
		strs_add(dst, item);
}

void spec_labels(struct strmap *dst, const struct flags *f, const char *name)
{
	STRS_EACH (item, flag_list(f, name))
		label_put(dst, item);
}

void spec_remove(struct strs *list, const char *key, char sign)
{
	size_t len = strlen(key), kept = 0;

	for (size_t i = 0; i < list->n; i++) {
		const char *item = list->v[i];

		if (strncmp(item, key, len) == 0 && (!item[len] || item[len] == sign))
			free(list->v[i]);
		else
			list->v[kept++] = list->v[i];
	}
	list->n = kept;
}

void spec_env_put(struct strs *env, const char *text)
{
	auto_free char *key = xstrndup(text, strcspn(text, "="));

	spec_remove(env, key, '=');
	env_add(env, text);
}

/* Rejects bad names. Shell syntax ("export KEY=value") would otherwise define "export KEY". */
static int env_line_check(const char *path, const char *line, struct err *e)
{
	int n = (int)strcspn(line, "=");

	if (n == 0)
		return err_set(e, -EINVAL, "%s: no variable name in the line \"%.64s\"", path,
			       line);
	if (strcspn(line, " \t") < (size_t)n)
		return err_set(
			e, -EINVAL,
			"%s: variable name \"%.*s\" contains whitespace; use the form KEY=value",
			path, MIN_OF(n, 64), line);
	return 0;
}

/*
 * Reads an env file. A line is "KEY=value", or "KEY" to copy the variable from this process if it
 * is set. Blank lines and lines that start with '#' are skipped.
 */
static int spec_env_file(struct strs *env, const char *path, bool inherit, struct err *e)
{
	auto_buf b = BUF_INIT(LIMIT_JSON_BODY);
	int rc = file_read_at(AT_FDCWD, path, &b);

	if (rc < 0)
		return err_code(e, rc, "open %s", path);
	rc = encoding_to_utf8(path, &b, e);
	for (struct text_lines l = TEXT_LINES(buf_text(&b), b.len);
	     rc == 0 && text_line_next(&l);) {
		const char *end = l.line + l.n;
		auto_free char *line = NULL;

		text_line_trim(&l);
		line = xstrndup(l.line,
				l.n ? (size_t)(end - l.line) : 0); /* a value keeps its end */
		if (!*line || *line == '#')
			continue;
		rc = env_line_check(path, line, e);
		if (rc == 0 && !inherit)
			strs_add(env, line);
		else if (rc == 0 && (strchr(line, '=') || getenv(line)))
			spec_env_put(env, line);
	}
	return rc;
}

int spec_label_lines(struct strs *labels, const struct flags *f, struct err *e)
{
	STRS_EACH (path, flag_list(f, "label-file"))
		if (spec_env_file(labels, path, false, e) < 0)
			return e->code;
	STRS_EACH (item, flag_list(f, "label"))
		strs_add(labels, item);
	return 0;
}

int spec_env_files(struct strs *env, const struct flags *f, struct err *e)
{
	STRS_EACH (path, flag_list(f, "env-file"))
		if (spec_env_file(env, path, true, e) < 0)
			return e->code;
	return 0;
}

int spec_env(struct strs *env, const struct flags *f, struct err *e)
{
	if (spec_env_files(env, f, e) < 0)
		return e->code;
	STRS_EACH (item, flag_list(f, "env"))
		spec_env_put(env, item);
	return 0;
}

static void words_split(struct strs *dst, const char *text)
{
	auto_buf word = BUF_INIT(LIMIT_JSON_BODY);
	char quote = 0;
	bool any = false;

	for (; *text; text++) {
		if (quote ? *text == quote : *text == '"' || *text == '\'') {
			quote = quote ? 0 : *text;
			any = true;
		} else if (!quote && (*text == ' ' || *text == '\t')) {
			if (any)
				strs_add(dst, buf_text(&word));
			buf_reset(&word);
			any = false;
		} else {
			buf_addc(&word, *text);
			any = true;
		}
	}
	if (any)
		strs_add(dst, buf_text(&word));
}

void spec_words(struct strs *dst, const struct flags *f, const char *name)
{
	if (!flag_is_set(f, name))
		return;
	strs_done(dst);
	words_split(dst, flag_text(f, name));
}

int spec_health(struct healthcheck **h, const struct flags *f, struct err *e)
{
	static const char *const names[] = {"health-cmd",          "health-interval",
					    "health-retries",      "health-start-interval",
					    "health-start-period", "health-timeout"};
	bool none = flag_true(f, "no-healthcheck"), any = none;

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		if (none && flag_is_set(f, names[i]))
			return err_set(e, -EINVAL,
				       "--no-healthcheck conflicts with --health-* options");
		any = any || flag_is_set(f, names[i]);
	}
	if (!any)
		return 0;
	if (!*h)
		*h = xcalloc(1, sizeof **h);
	if (none) /* "NONE" cannot be combined with other settings */
		table_done(&healthcheck_table, *h);
	else if (flag_is_set(f, "health-cmd"))
		strs_done(&(*h)->test);
	if (none)
		strs_add(&(*h)->test, "NONE");
	if (flag_is_set(f, "health-cmd") && *flag_text(f, "health-cmd")) {
		strs_add(&(*h)->test, "CMD-SHELL");
		strs_add(&(*h)->test, flag_text(f, "health-cmd"));
	}
	spec_number(&(*h)->interval, f, "health-interval");
	spec_number(&(*h)->retries, f, "health-retries");
	spec_number(&(*h)->start_interval, f, "health-start-interval");
	spec_number(&(*h)->start_period, f, "health-start-period");
	spec_number(&(*h)->timeout, f, "health-timeout");
	return 0;
}
