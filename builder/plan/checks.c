/*
 * Warnings about common mistakes.
 *
 * Each rule has the name of the corresponding build check in Docker, so that the directive
 * "# check=skip=RULE,...;error=true" works for both.
 */
#include <stdio.h>
#include <string.h>

#include "base/limits/build/language.h"
#include "base/parse.h"
#include "builder/plan/planner.h"

static const char *const secret_words[] = {"apikey", "auth",   "credential", "credentials",
					   "key",    "passwd", "password",   "pword",
					   "secret", "token"};
/* A name with one of these words describes a secret instead of holding it. */
static const char *const harmless_words[] = {"dir",    "file", "gpg",    "path",
					     "public", "url",  "version"};

/* Cuts off the next field of `*rest` and returns it without blanks around it, or NULL. */
static char *field_next(char **rest, const char *separator)
{
	char *field = strsep(rest, separator);
	size_t n = field ? strlen(field) : 0;

	while (n > 0 && strchr(BLANKS, field[n - 1]))
		field[--n] = '\0';
	return field ? field + strspn(field, BLANKS) : NULL;
}

static int option_read(struct planner *p, char *option)
{
	const char *name = field_next(&option, "="), *rule;

	if (option && strcmp(name, "skip") == 0) {
		while ((rule = field_next(&option, ",")) &&
		       p->skipped_checks.n < LIMIT_PLAN_WARNINGS)
			strs_add(&p->skipped_checks, rule);
		return 0;
	}
	if (option && strcmp(name, "error") == 0 &&
	    bool_parse(word_skip(option, 0), &p->warnings_fail) == 0)
		return 0;
	if (option && strcmp(name, "experimental") == 0)
		return 0; /* none of the rules is experimental */
	return err_set(
		p->e, -EINVAL,
		"invalid check option \"%.60s\"; write skip=all, skip=RULE,... or error=true",
		name);
}

int checks_init(struct planner *p)
{
	const char *given = strmap_get(&p->request->args, "BUILDKIT_DOCKERFILE_CHECK");
	unsigned line = given ? 0 : p->file.directives[DIRECTIVE_CHECK].line;
	auto_free char *text = xstrdup(given ? given : p->file.directives[DIRECTIVE_CHECK].value);
	char *rest = text, *option;
	int rc = 0;

	p->lines = (struct build_lines){line, line};
	while (rc == 0 && (option = field_next(&rest, ";")))
		rc = *option ? option_read(p, option) : 0;
	return rc;
}

int checks_warn(struct planner *p, const char *rule, const char *fmt, ...)
{
	auto_free char *message = NULL;
	char text[ERR_MSG_MAX];
	va_list args;

	if (p->plan.warnings.n == LIMIT_PLAN_WARNINGS ||
	    (rule && (strs_has(&p->skipped_checks, rule) || strs_has(&p->skipped_checks, "all"))))
		return 0;
	va_start(args, fmt);
	(void)vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	message = rule ? xasprintf("%s: %s (line %u)", rule, text, p->lines.first) : xstrdup(text);
	if (rule && p->warnings_fail)
		return err_set(p->e, -EINVAL, "%s: %s (the check directive makes this an error)",
			       rule, text);
	LIST_EACH (known, &p->plan.warnings)
		if (strcmp(known->message, message) == 0)
			return 0;
	*LIST_ADD(&p->plan.warnings) = (struct plan_warning){TAKE_PTR(message), p->lines};
	return 0;
}

/* Returns whether one of the words is among the parts of `name`, which ends at '='. */
static bool name_has_word(const char *name, const char *const *words, size_t n_words)
{
	for (size_t n;; name += n + 1) {
		n = strcspn(name, "_=");
		for (size_t i = 0; i < n_words; i++)
			if (strlen(words[i]) == n && strncasecmp(words[i], name, n) == 0)
				return true;
		if (name[n] != '_')
			return false;
	}
}

static int secrets_check(struct planner *p, const struct instruction *in)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < in->args.n; i += in->keyword == KEYWORD_ENV ? 2 : 1) {
		const char *name = in->args.v[i];

		if (name_has_word(name, secret_words, ARRAY_LEN(secret_words)) &&
		    !name_has_word(name, harmless_words, ARRAY_LEN(harmless_words)))
			rc = checks_warn(
				p, "SecretsUsedInArgOrEnv",
				"%s %.*s may hold a secret, which the image would reveal; use "
				"RUN --mount=type=secret",
				keyword_name(in->keyword),
				(int)MIN_OF(strcspn(name, "="), (size_t)100), name);
	}
	return rc;
}

/* Detects a command such as ['a', 'b'], which the shell would get as it is. */
static bool is_broken_json(const struct instruction *in)
{
	const char *command = in->args.n > 0 && !in->json ? in->args.v[in->args.n - 1] : "";
	const char *first = *command == '[' ? word_skip(command, 1) : "";

	/* The shell's test command, as in [ "$a" = b ], starts with a blank. */
	return (*first == '\'' || *first == '"') && (first == command + 1 || strchr(first, ','));
}

int checks_run(struct planner *p, struct draft *d, const struct instruction *in)
{
	enum keyword k = in->keyword;
	bool once = k == KEYWORD_CMD || k == KEYWORD_ENTRYPOINT || k == KEYWORD_HEALTHCHECK;
	int rc = 0;

	if (in->has_empty_line)
		rc = checks_warn(p, "NoEmptyContinuation",
				 "the instruction continues after an empty line; remove that line");
	if (rc == 0 && (k == KEYWORD_ARG || k == KEYWORD_ENV))
		rc = secrets_check(p, in);
	if (rc < 0 || !once)
		return rc;
	if (is_broken_json(in))
		rc = checks_warn(p, "JSONArgsRecommended",
				 "the arguments of %s are not valid JSON, so a shell will get them "
				 "as they are; use double quotes and commas",
				 keyword_name(k));
	if (rc == 0 && d->last_line[k] > 0)
		rc = checks_warn(p, "MultipleInstructionsDisallowed",
				 "this %s replaces the one on line %u", keyword_name(k),
				 d->last_line[k]);
	d->last_line[k] = in->first_line;
	return rc;
}
