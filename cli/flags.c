/*
 * Command-line parsing. See flags.h.
 */
#include "cli/flags.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "base/parse.h"
#include "base/text/typo.h"
#include "cli/text.h"
#include "model/value/lifetime.h"

/* Formats a flag's name for messages: "-n, --last" or "--replicas". */
static void flag_title(const struct flag *d, char *ret, size_t n)
{
	if (d->letter)
		(void)snprintf(ret, n, "-%c, --%s", d->letter, d->name);
	else
		(void)snprintf(ret, n, "--%s", d->name);
}

static int value_bool(const char *text, int64_t *ret)
{
	bool value;

	if (bool_parse(text, &value) < 0)
		return -EINVAL;
	*ret = value;
	return 0;
}

static int value_number(const char *text, bool negative, int64_t *ret)
{
	char *end;

	if (!*text || (*text == '-' && !negative) || strchr(" \t\n", *text))
		return -EINVAL;
	errno = 0;
	*ret = strtoll(text, &end, 10);
	return *end ? -EINVAL : -errno;
}

static int value_real(const char *text, double *ret)
{
	char *end;

	if (!*text || strchr(" \t\n", *text))
		return -EINVAL;
	*ret = strtod(text, &end);
	return *end ? -EINVAL : 0;
}

static const char *type_hint(enum flag_type type)
{
	switch (type) {
	case FLAG_BOOL:
		return "it must be true or false";
	case FLAG_UINT:
		return "it must be a non-negative integer";
	case FLAG_DURATION:
		return "it must be a duration: " DURATION_SYNTAX;
	case FLAG_FILTER:
		return "it must be of the form NAME=VALUE";
	case FLAG_BYTES:
		return "it must be a size like 512m or 2g";
	case FLAG_CPUS:
		return "it must be a number of CPUs like 0.5";
	default:
		return "it must be a number";
	}
}

static int flags_absent(const struct flag *d, struct err *e)
{
	return err_set(e, -EINVAL, "--%s is not supported: %s", d->name, d->help);
}

static int value_take(const struct flag *d, const char *text, struct flag_value *v, struct err *e)
{
	char title[64];
	int rc = 0;

	switch (d->type) {
	case FLAG_BOOL:
		rc = value_bool(text, &v->number);
		break;
	case FLAG_STRING:
	case FLAG_LIST:
		break;
	case FLAG_FILTER:
		rc = *text && !strchr(text, '=') ? -EINVAL : 0;
		break;
	case FLAG_INT:
	case FLAG_UINT:
		rc = value_number(text, d->type == FLAG_INT, &v->number);
		break;
	case FLAG_FLOAT:
		rc = value_real(text, &v->real);
		break;
	case FLAG_DURATION:
		rc = duration_parse_with_days(text, &v->number);
		break;
	case FLAG_BYTES:
		rc = size_parse(text, SIZE_DECIMAL, &v->number);
		break;
	case FLAG_CPUS:
		rc = cpus_parse(text, &v->number);
		break;
	case FLAG_ABSENT:
		return flags_absent(d, e);
	}
	if (*text || d->type != FLAG_FILTER)
		strs_add(&v->list, text);
	v->set = true;
	v->text = text;
	if (rc == 0)
		return 0;
	flag_title(d, title, sizeof title);
	return err_set(e, -EINVAL, "invalid argument \"%s\" for \"%s\" flag: %s", text, title,
		       type_hint(d->type));
}

struct reader {
	struct flags *f;
	char **argv;
	int argc;
	int at; /* index of the next argument */
};

static int find_exactly(const struct flags *f, const char *name, size_t len)
{
	for (size_t i = 0; i < f->n; i++)
		if (strncmp(f->defs[i].name, name, len) == 0 && !f->defs[i].name[len])
			return (int)i;
	return -1;
}

/* Finds a flag by name. Also accepts docker's old flag names, which the help does not list. */
static int flags_find_name(const struct flags *f, const char *name, size_t len)
{
	static const struct {
		const char *was, *is;
	} older[] = {{"net", "network"},
		     {"net-alias", "network-alias"},
		     {"dns-opt", "dns-option"},
		     {"time", "timeout"}};
	int found = find_exactly(f, name, len);

	for (size_t i = 0; found < 0 && i < ARRAY_LEN(older); i++)
		if (strlen(older[i].was) == len && strncmp(older[i].was, name, len) == 0)
			return find_exactly(f, older[i].is, strlen(older[i].is));
	return found;
}

static int find_letter(const struct flags *f, char letter)
{
	for (size_t i = 0; i < f->n; i++)
		if (f->defs[i].letter == letter)
			return (int)i;
	return -1;
}

/* Returns the flag name closest to the mistyped `name`, or NULL if none is similar. */
static const char *flag_near(const struct flag *defs, size_t n, const char *name)
{
	const char *found = NULL;
	size_t best = TYPO_FAR;

	for (size_t i = 0; i < n; i++)
		if (defs[i].help && defs[i].type != FLAG_ABSENT &&
		    typo_nearer(name, defs[i].name, &best))
			found = defs[i].name;
	return found;
}

static int flags_unknown(const struct flags *f, const char *name, size_t len, struct err *e)
{
	auto_free char *wrong = xstrndup(name, len);
	const char *near = flag_near(f->defs, f->n, wrong);

	if (near)
		return err_set(e, -EINVAL, "unknown flag: --%s; did you mean --%s?", wrong, near);
	return err_set(e, -EINVAL, "unknown flag: --%s", wrong);
}

static int read_long(struct reader *r, char *word, struct err *e)
{
	char *name = word + 2;
	size_t len = strcspn(name, "=");
	int i = flags_find_name(r->f, name, len);

	if (i < 0 && strcmp(name, "help") == 0) {
		r->f->help = true;
		return 0;
	}
	if (i < 0)
		return flags_unknown(r->f, name, len, e);
	if (r->f->defs[i].type == FLAG_ABSENT)
		return flags_absent(&r->f->defs[i], e);
	if (name[len] == '=')
		return value_take(&r->f->defs[i], name + len + 1, &r->f->values[i], e);
	if (r->f->defs[i].type == FLAG_BOOL)
		return value_take(&r->f->defs[i], "true", &r->f->values[i], e);
	if (r->at >= r->argc)
		return err_set(e, -EINVAL, "flag needs an argument: --%s", name);
	return value_take(&r->f->defs[i], r->argv[r->at++], &r->f->values[i], e);
}

static int read_short(struct reader *r, char *word, struct err *e)
{
	for (char *p = word + 1; *p; p++) {
		int i = find_letter(r->f, *p);
		const struct flag *d;

		if (i < 0 && *p == 'h') {
			r->f->help = true;
			return 0;
		}
		if (i < 0)
			return err_set(e, -EINVAL, "unknown shorthand flag: '%c' in %s", *p, word);
		d = &r->f->defs[i];
		if (d->type == FLAG_ABSENT)
			return flags_absent(d, e);
		if (p[1] == '=')
			return value_take(d, p + 2, &r->f->values[i], e);
		if (d->type != FLAG_BOOL && p[1])
			return value_take(d, p + 1, &r->f->values[i], e);
		if (d->type != FLAG_BOOL && r->at >= r->argc)
			return err_set(e, -EINVAL, "flag needs an argument: '%c' in %s", *p, word);
		if (d->type != FLAG_BOOL)
			return value_take(d, r->argv[r->at++], &r->f->values[i], e);
		if (value_take(d, "true", &r->f->values[i], e) < 0)
			return e->code;
	}
	return 0;
}

static int read_words(struct reader *r, bool stop, struct err *e)
{
	int rc = 0;

	while (rc == 0 && r->at < r->argc && !r->f->help) {
		char *word = r->argv[r->at++];

		if (strcmp(word, "--") == 0)
			break;
		if (word[0] == '-' && word[1] == '-') {
			rc = read_long(r, word, e);
		} else if (word[0] == '-' && word[1]) {
			rc = read_short(r, word, e);
		} else {
			r->f->args[r->f->n_args++] = word;
			if (stop)
				break;
		}
	}
	while (rc == 0 && r->at < r->argc)
		r->f->args[r->f->n_args++] = r->argv[r->at++];
	return rc;
}

int flags_parse(const struct flag *defs, size_t n, bool stop, int argc, char **argv,
		struct flags *ret, struct err *e)
{
	struct reader r = {.f = ret, .argv = argv, .argc = argc};

	*ret = (struct flags){.defs = defs, .n = n};
	ret->values = xcalloc(n + 1, sizeof *ret->values);
	ret->args = xcalloc((size_t)argc + 1, sizeof *ret->args);
	if (read_words(&r, stop, e) == 0)
		return 0;
	flags_done(ret);
	return -EINVAL;
}

void flags_done(struct flags *f)
{
	for (size_t i = 0; i < f->n; i++)
		strs_done(&f->values[i].list);
	free(f->values);
	free(f->args);
	*f = (struct flags){0};
}

const struct flag_value *flag_get(const struct flags *f, const char *name)
{
	int i = flags_find_name(f, name, strlen(name));

	assert(i >= 0);
	return &f->values[i];
}

bool flag_is_set(const struct flags *f, const char *name)
{
	return flag_get(f, name)->set;
}

bool flag_true(const struct flags *f, const char *name)
{
	return flag_get(f, name)->number != 0;
}

const char *flag_text(const struct flags *f, const char *name)
{
	return flag_get(f, name)->text;
}

const struct strs *flag_list(const struct flags *f, const char *name)
{
	return &flag_get(f, name)->list;
}
