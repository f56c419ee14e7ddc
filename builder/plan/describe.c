/*
 * The names and history entries of steps, in the forms that BuildKit 0.13 gives them.
 *
 * History entries are part of the image, and tools parse them. Some are Go's rendering of a list or
 * a struct, which this file imitates.
 */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/build/language.h"
#include "base/str.h"
#include "builder/common/url.h"
#include "builder/plan/planner.h"

#define POSITION_MAX 512 /* bytes of the prefix of a name */

void strings_sort_unique(struct strs *list)
{
	size_t n = 0;

	if (list->n > 1)
		qsort(list->v, list->n, sizeof *list->v, str_order);
	for (size_t i = 0; i < list->n; i++) {
		if (n > 0 && strcmp(list->v[n - 1], list->v[i]) == 0)
			free(list->v[i]);
		else
			list->v[n++] = list->v[i];
	}
	list->n = n;
}

/* ---- Names ---- */

/* Appends the stage's platform, and "->arm64" if it compiles for another one. */
static void platform_add(const struct planner *p, const struct draft *d, struct buf *ret)
{
	bool crosses = strcmp(d->stage.platform, p->platform_text) != 0 &&
		       (words_vars_get(&d->vars, "TARGETPLATFORM") ||
			words_vars_get(&d->vars, "TARGETARCH"));

	(void)buf_addf(ret, "%.100s%s%.100s ", d->stage.platform, crosses ? "->" : "",
		       crosses ? strchr(p->platform_text, '/') + 1 : "");
}

char *describe_position(const struct planner *p, struct draft *d, const char *text)
{
	auto_buf prefix = BUF_INIT(POSITION_MAX);
	int width = snprintf(NULL, 0, "%u", d->n_shown);

	if (p->request->platforms.n > 1)
		platform_add(p, d, &prefix);
	if (p->label_stages && d->text->name)
		(void)buf_addf(&prefix, "%.200s ", d->text->name);
	else if (p->label_stages)
		(void)buf_addf(&prefix, "stage-%td ", d - p->drafts);
	d->shown++;
	return xasprintf("[%s%*u/%u] %s", buf_text(&prefix), width, d->shown, d->n_shown, text);
}

char *describe_image(const struct planner *p, struct draft *d, const struct origin *o,
		     struct resolved_image *image)
{
	auto_free char *from = xasprintf("FROM %s", image->image.name), *name = NULL;

	if (o->context)
		name = xasprintf("[context %s] %s", o->context, image->image.name);
	else
		name = d ? describe_position(p, d, from) : TAKE_PTR(from);
	if (image->shown || o->prior_result)
		return NULL;
	image->shown = true;
	return TAKE_PTR(name);
}

/* Returns the instruction followed by the first line of its script. */
static char *script_summarize(const struct instruction *in)
{
	const char *script = in->heredocs.v[0].content;
	size_t n = strlen(script), n_line;

	for (; isspace((unsigned char)*script); n--)
		script++;
	while (n > 0 && isspace((unsigned char)script[n - 1]))
		n--;
	n_line = MIN_OF(strcspn(script, "\n"), n);
	return xasprintf("%s (%.*s%s)", in->text, (int)n_line, script, n_line < n ? "..." : "");
}

char *describe_redacted(const struct instruction *in, const char *text)
{
	auto_buf ret = BUF_INIT(LIMIT_PLAN_BYTES);
	const char *url;

	while (in->keyword == KEYWORD_ADD && (url = strstr(text, "://"))) {
		auto_free char *whole = NULL, *shown = NULL;

		while (url > text && isalpha((unsigned char)url[-1]))
			url--;
		whole = xstrndup(url, strcspn(url, BLANKS "\""));
		shown = url_redact(whole);
		(void)buf_addf(&ret, "%.*s%s", (int)(url - text), text, shown);
		text = url + strlen(whole);
	}
	return xasprintf("%s%s", buf_text(&ret), text);
}

char *describe_instruction(struct planner *p, const struct instruction *in)
{
	bool is_run = in->keyword == KEYWORD_RUN;
	auto_free char *text = in->heredocs.n > 0 && in->heredocs.v[0].whole ? script_summarize(in)
									     : xstrdup(in->text);
	auto_free char *expanded = NULL;

	/* This may fail, because a shell command need not be valid for the Dockerfile lexer. */
	(void)words_expand(&p->lexer, text, is_run ? WORDS_DISPLAY : WORDS_ARGUMENT, &expanded,
			   NULL);
	return describe_redacted(in, expanded ? expanded : text);
}

/* ---- History ---- */

/* Appends an ASCII character as it appears in a Go literal that is delimited by `quote`. */
static void character_quote(struct buf *ret, char c, char quote)
{
	static const char controls[] = "\a\b\t\n\v\f\r", letters[] = "abtnvfr";
	const char *control = c ? strchr(controls, c) : NULL;

	if (control)
		(void)buf_addf(ret, "\\%c", letters[control - controls]);
	else if (iscntrl((unsigned char)c))
		(void)buf_addf(ret, "\\x%02x", (unsigned)c);
	else if (c == quote || c == '\\')
		(void)buf_addf(ret, "\\%c", c);
	else
		(void)buf_addc(ret, c);
}

/* Appends a list as Go's %q does: ["a" "b"]. */
static void list_quote(struct buf *ret, const struct strs *list)
{
	(void)buf_addc(ret, '[');
	for (size_t i = 0; i < list->n; i++) {
		(void)buf_adds(ret, i > 0 ? " \"" : "\"");
		for (const char *c = list->v[i]; *c; c++)
			character_quote(ret, *c, '"');
		(void)buf_addc(ret, '"');
	}
	(void)buf_addc(ret, ']');
}

static void list_join(struct buf *ret, const char *open, const struct strs *list,
		      const char *suffix, const char *close)
{
	(void)buf_adds(ret, open);
	for (size_t i = 0; i < list->n; i++)
		(void)buf_addf(ret, "%s%s%s", i > 0 ? " " : "", list->v[i], suffix);
	(void)buf_adds(ret, close);
}

/* Go's %q shows the number of retries as the character with that code. */
static void health_quote(struct buf *ret, const struct image_health *h)
{
	const int64_t durations[] = {h->interval_ns, h->timeout_ns, h->start_period_ns,
				     h->start_interval_ns};

	(void)buf_adds(ret, "&{");
	list_quote(ret, &h->test);
	for (size_t i = 0; i < ARRAY_LEN(durations); i++) {
		char text[DURATION_TEXT_MAX];

		duration_format(durations[i], text);
		(void)buf_addf(ret, " \"%s\"", text);
	}
	(void)buf_adds(ret, " '");
	if (h->retries <= INT8_MAX)
		character_quote(ret, (char)h->retries, '\'');
	else
		(void)buf_addf(ret, "\\u%04x", (unsigned)h->retries);
	(void)buf_adds(ret, "'}");
}

char *describe_config(struct config_editor *editor, enum keyword keyword)
{
	const struct image_run *run = editor->run;
	auto_buf text = BUF_INIT(LIMIT_PLAN_BYTES);

	(void)buf_addf(&text, "%s ", keyword_name(keyword));
	switch (keyword) {
	case KEYWORD_CMD:
	case KEYWORD_ENTRYPOINT:
		list_quote(&text, keyword == KEYWORD_CMD ? &run->cmd : &run->entrypoint);
		break;
	case KEYWORD_ENV:
	case KEYWORD_LABEL:
		list_join(&text, "", &editor->values, "", "");
		break;
	case KEYWORD_EXPOSE:
		strings_sort_unique(&editor->values);
		list_join(&text, "map[", &editor->values, ":{}", "]");
		break;
	case KEYWORD_HEALTHCHECK:
		health_quote(&text, run->healthcheck);
		break;
	case KEYWORD_SHELL:
	case KEYWORD_VOLUME:
		list_join(&text, "[", keyword == KEYWORD_SHELL ? &run->shell : &editor->values, "",
			  "]");
		break;
	case KEYWORD_STOPSIGNAL:
		(void)buf_adds(&text, run->stop_signal);
		break;
	case KEYWORD_USER:
		(void)buf_adds(&text, run->user);
		break;
	case KEYWORD_WORKDIR:
		(void)buf_adds(&text, run->working_dir);
		break;
	default:
		return NULL;
	}
	return xstrdup(text.p);
}
