/*
 * Build arguments. This follows "ARG" in the Dockerfile reference.
 *
 * An ARG before the first FROM is global: FROM lines can use it, and a stage imports it by
 * declaring it again without a value. The platform arguments are predefined global ones. The proxy
 * arguments reach RUN without a declaration, and stay out of the history and the cache keys.
 */
#include <string.h>

#include "base/limits/build/language.h"
#include "builder/plan/planner.h"

#define UNUSED_LIST_MAX 400 /* bytes of names in the warning about unused arguments */
#define EPOCH_NAME "SOURCE_DATE_EPOCH"
/* Times are stored as 64-bit nanoseconds, which end in the year 2262. */
#define EPOCH_MAX_S (INT64_MAX / 1000000000)

static const char *const proxy_names[][2] = {
	{"HTTP_PROXY", "http_proxy"}, {"HTTPS_PROXY", "https_proxy"}, {"FTP_PROXY", "ftp_proxy"},
	{"NO_PROXY", "no_proxy"},     {"ALL_PROXY", "all_proxy"},
};

/* Sets both spellings of a proxy variable if either is given. */
static void proxy_add(struct planner *p, const char *const names[2])
{
	for (size_t i = 0; i < 2; i++) {
		const char *value = strmap_get(&p->request->args, names[i]);

		if (!value)
			value = strmap_get(&p->request->args, names[1 - i]);
		if (str_is_set(value))
			*LIST_ADD(&p->proxy_env) = xasprintf("%s=%s", names[i], value);
		strmap_remove(&p->unused_args, names[i]);
	}
}

void args_init(struct planner *p)
{
	LIST_EACH (arg, &p->request->args)
		if (strncmp(arg->key, "BUILDKIT_", strlen("BUILDKIT_")) != 0 &&
		    strcmp(arg->key, EPOCH_NAME) != 0)
			strmap_set(&p->unused_args, arg->key, "");
	for (size_t i = 0; i < ARRAY_LEN(proxy_names); i++)
		proxy_add(p, proxy_names[i]);
}

int args_check_unused(struct planner *p)
{
	auto_buf names = BUF_INIT(UNUSED_LIST_MAX);

	if (p->unused_args.n == 0)
		return 0;
	LIST_EACH (arg, &p->unused_args)
		(void)buf_addf(&names, "%s%s", names.len ? " " : "", arg->key);
	return checks_warn(p, NULL, "One or more build-args [%s%s] were not consumed",
			   buf_text(&names), names.failed ? " ..." : "");
}

static int variable_set(struct planner *p, const char *name, const char *value)
{
	auto_free char *text = xasprintf("%s=%s", name, value);

	words_vars_set(p->lexer.vars, text);
	return lexer_spend(&p->lexer, strlen(text), p->e);
}

/* In a classic build, a variable of the image or of an ENV takes precedence over an argument. */
static bool is_shadowed(const struct planner *p, const struct draft *d, const char *name)
{
	return d && p->request->classic && words_vars_get(&d->editor.env, name);
}

/*
 * Declares "name[=default]" among the lexer's variables. `d` is NULL before the first FROM. Returns
 * the name and the expanded default, which is NULL if there is none.
 */
static int declare(struct planner *p, const struct draft *d, const char *word, char **ret_name,
		   char **ret_default)
{
	const char *equals = strchr(word, '='), *value;
	int rc;

	*ret_name = xstrndup(word, strcspn(word, "="));
	if (equals == word)
		return err_set(p->e, -EINVAL,
			       "ARG names can not be blank; write ARG name=value without spaces");
	strmap_remove(&p->unused_args, *ret_name);
	value = strmap_get(&p->request->args, *ret_name);
	rc = equals ? planner_expand(p, equals + 1, ret_default) : 0;
	/* A default that is not used may fail, as in ARG a=${b:?}. */
	if (rc < 0 && (!value || rc != -EINVAL))
		return rc;
	if (!value)
		value = equals ? *ret_default : words_vars_get(&p->global_vars, *ret_name);
	return value && !is_shadowed(p, d, *ret_name) ? variable_set(p, *ret_name, value) : 0;
}

int arg_plan(struct planner *p, struct draft *d, const struct instruction *in,
	     struct plan_step *step)
{
	auto_buf history = BUF_INIT(LIMIT_PLAN_BYTES);

	(void)buf_adds(&history, "ARG");
	STRS_EACH (word, &in->args) {
		auto_free char *name = NULL, *fallback = NULL;
		int rc = declare(p, d, word, &name, &fallback);

		if (rc < 0)
			return rc;
		(void)buf_addf(&history, " %s%s%s", name, fallback ? "=" : "",
			       str_or_empty(fallback));
		if (!is_shadowed(p, d, name))
			*LIST_ADD(&d->declared) = TAKE_PTR(name);
	}
	step->history = xstrdup(buf_text(&history));
	return 0;
}

static void predefine(struct planner *p, const char *prefix, const char *suffix, const char *value)
{
	auto_free char *name = xasprintf("%s%s", prefix, suffix);
	const char *given = strmap_get(&p->request->args, name);
	auto_free char *text = xasprintf("%s=%s", name, given ? given : str_or_empty(value));

	words_vars_set(&p->global_vars, text);
	strmap_remove(&p->unused_args, name);
}

static void platform_predefine(struct planner *p, const char *prefix,
			       const struct image_platform *platform)
{
	auto_free char *text = image_platform_text(platform);

	predefine(p, prefix, "PLATFORM", text);
	predefine(p, prefix, "OS", platform->os);
	predefine(p, prefix, "OSVERSION", NULL);
	predefine(p, prefix, "ARCH", platform->architecture);
	predefine(p, prefix, "VARIANT", platform->variant);
}

/* Sets the plan's epoch, or clears it if `text` is NULL or empty. */
static int epoch_set(struct planner *p, const char *text)
{
	int64_t seconds;

	free(TAKE_PTR(p->plan.epoch_s));
	if (!str_is_set(text))
		return 0;
	seconds = text[strspn(text, "0123456789")] ? -1 : strtoll(text, NULL, 10);
	if (seconds < 0 || seconds > EPOCH_MAX_S)
		return err_set(p->e, -EINVAL,
			       "invalid " EPOCH_NAME " \"%.40s\": it must be a number of seconds "
			       "since 1970, as printed by `git log -1 --format=%%ct`",
			       text);
	p->plan.epoch_s = xmemdup(&seconds, sizeof seconds);
	return 0;
}

static int global_declare(struct planner *p, const struct instruction *in)
{
	int rc = lexer_spend(&p->lexer, strlen(in->text) + in->args.n * LEXER_STRING_COST, p->e);

	p->lines = lines_of(in);
	for (size_t i = 0; rc == 0 && i < in->args.n; i++) {
		auto_free char *name = NULL, *fallback = NULL;

		rc = declare(p, NULL, in->args.v[i], &name, &fallback);
		if (rc == 0 && strcmp(name, EPOCH_NAME) == 0)
			rc = epoch_set(p, words_vars_get(&p->global_vars, name));
	}
	return rc < 0 ? rc : checks_run(p, NULL, in);
}

/* A classic build reports the global arguments as steps. */
static int globals_report(struct planner *p)
{
	struct plan_stage stage = {.platform = xstrdup(p->platform_text)};
	uint32_t index;
	int rc;

	for (size_t i = 0; i < p->n_global_args; i++) {
		const struct instruction *in = &p->file.instructions.v[i];

		*LIST_ADD(&stage.steps) =
			(struct plan_step){.instruction = xstrdup(in->text), .lines = lines_of(in)};
	}
	rc = stage_add(p, &stage, &index);
	table_done(&plan_stage_table, &stage);
	return rc;
}

int globals_plan(struct planner *p)
{
	const char *target = p->texts.v[p->target].name;
	struct image_platform host;
	int rc = platform_normalize(NULL, &host, p->e);

	if (rc < 0)
		return rc;
	words_vars_init(&p->global_vars, &p->globals);
	platform_predefine(p, "BUILD", &host);
	platform_predefine(p, "TARGET", &p->platform);
	predefine(p, "TARGET", "STAGE", target ? target : "default");
	table_done(&image_platform_table, &host);

	p->lexer.vars = &p->global_vars;
	rc = epoch_set(p, strmap_get(&p->request->args, EPOCH_NAME));
	for (size_t i = 0; rc == 0 && i < p->n_global_args; i++)
		rc = global_declare(p, &p->file.instructions.v[i]);
	return rc == 0 && p->request->classic && p->n_global_args > 0 ? globals_report(p) : rc;
}
