/*
 * What a name in FROM or --from refers to: a stage, a named context or an image.
 */
#include <string.h>

#include "base/limits/build/language.h"
#include "base/limits/image.h"
#include "base/str.h"
#include "base/text/typo.h"
#include "builder/common/url.h"
#include "builder/plan/planner.h"

#define IMAGE_SCHEME "docker-image://"
#define INPUT_SCHEME "input:"
#define DIGITS "0123456789"
#define BYTES_COMPARED_PER_BYTE 64 /* converts the work of a search to the lexer's unit */

int platform_normalize(const char *text, struct image_platform *ret, struct err *e)
{
	int rc = image_platform_read(text, ret, e);

	if (rc < 0 || !ret->variant)
		return rc;
	if (!*ret->variant ||
	    (strcmp(ret->architecture, "arm64") == 0 && strcmp(ret->variant, "v8") == 0) ||
	    (strcmp(ret->architecture, "amd64") == 0 && strcmp(ret->variant, "v1") == 0))
		str_set(&ret->variant, NULL);
	return 0;
}

int config_measure(struct planner *p, const struct image_config *config, size_t *ret_size)
{
	auto_buf json = BUF_INIT(LIMIT_IMAGE_CONFIG);

	if (json_write(&image_config_table, config, &json) < 0)
		return err_set(
			p->e, -EMSGSIZE,
			"the configuration of this stage is larger than %u MiB; use fewer or "
			"shorter variables and labels",
			LIMIT_IMAGE_CONFIG >> 20);
	*ret_size = json.len;
	return lexer_spend(&p->lexer, json.len, p->e);
}

/* Charges a linear search for `key` among `n` items. */
static int search_spend(struct planner *p, const char *key, size_t n)
{
	return lexer_spend(&p->lexer, (n + 1) * (1 + strlen(key) / BYTES_COMPARED_PER_BYTE), p->e);
}

/* ---- Stages ---- */

struct draft *draft_find(const struct planner *p, const char *name, size_t n)
{
	while (n-- > 0)
		if (p->texts.v[n].name && strcasecmp(p->texts.v[n].name, name) == 0)
			return &p->drafts[n];
	return NULL;
}

const char *stage_suggest(const struct planner *p, const char *name)
{
	const char *found = NULL;
	size_t best = TYPO_FAR;

	LIST_EACH (text, &p->texts)
		if (text->name && strcmp(text->name, name) != 0 &&
		    typo_nearer(name, text->name, &best))
			found = text->name;
	return found;
}

/* ---- Images ---- */

static int image_resolve(struct planner *p, const char *ref, const char *full, const char *platform,
			 struct resolved_image **ret)
{
	auto_free char *key = xasprintf("%s %s", full, platform);
	int rc;

	LIST_EACH (known, &p->images) {
		*ret = known;
		if (strcmp(known->key, key) == 0)
			return 0;
	}
	*ret = LIST_ADD(&p->images);
	(*ret)->key = TAKE_PTR(key);
	rc = p->options->resolve(p->options->arg, ref, platform, &(*ret)->image, p->e);
	return rc < 0 ? rc : config_measure(p, &(*ret)->image.config, &(*ret)->config_size);
}

int origin_image(struct planner *p, const struct origin *o, const char *platform,
		 struct resolved_image **ret)
{
	auto_free char *full = NULL;
	auto_ref ref = {0};
	int rc;

	if (o->prior_result)
		return image_resolve(p, o->image, o->image, platform, ret);
	rc = image_ref_parse_any(o->image, &ref, p->e);
	if (rc < 0) {
		(void)err_wrap(p->e, "failed to parse stage name \"%.100s\"", o->image);
	} else {
		if (ref.domain)
			image_ref_default_tag(&ref);
		full = ref.domain ? image_ref_text(&ref) : xstrdup(o->image);
		/* An image that is named "input" must not be taken for the result of a build. */
		rc = image_resolve(p, str_has_prefix(o->image, INPUT_SCHEME) ? full : o->image,
				   full, platform, ret);
	}
	if (rc < 0 && rc != -ECANCELED)
		(void)err_suggest(p->e, rc, stage_suggest(p, o->image));
	return rc;
}

/* Returns the stage without steps that provides the files of an image. */
static int image_input(struct planner *p, const struct origin *o, struct plan_input *ret)
{
	struct plan_stage stage = {0};
	struct resolved_image *found;
	int rc = origin_image(p, o, p->platform_text, &found);

	if (rc < 0)
		return rc;
	if (found->stage.kind == PLAN_NOTHING) {
		stage.platform = xstrdup(p->platform_text);
		stage.image = found->image.state;
		stage.from.lines = p->lines;
		stage.from.name = describe_image(p, NULL, o, found);
		found->stage.kind = PLAN_STAGE;
		rc = stage_add(p, &stage, &found->stage.index);
		table_done(&plan_stage_table, &stage);
	}
	*ret = found->stage;
	return rc;
}

static int empty_input(struct planner *p, struct plan_input *ret)
{
	struct plan_stage stage = {.platform = xstrdup(p->platform_text)};
	int rc = stage_add(p, &stage, &ret->index);

	ret->kind = PLAN_STAGE;
	table_done(&plan_stage_table, &stage);
	return rc;
}

/* ---- Named contexts ---- */

static const struct strmap_entry *context_get(const struct planner *p, const char *key)
{
	char **value = map_find_(p->request->contexts.v, p->request->contexts.n,
				 sizeof *p->request->contexts.v, key);

	return value ? container_of(value, struct strmap_entry, value) : NULL;
}

/* Clients send the familiar form of a name, without ":latest", and may append "::PLATFORM". */
static const struct strmap_entry *context_find(const struct planner *p, const char *name,
					       const char *platform)
{
	auto_free char *familiar = NULL, *for_platform = NULL;
	const struct strmap_entry *found;
	auto_ref ref = {0};

	if (p->request->contexts.n == 0 || strcasecmp(name, "scratch") == 0)
		return NULL;
	if (image_ref_parse(name, &ref, NULL) < 0)
		return context_get(p, name);
	if (!ref.digest && strcmp(str_or_empty(ref.tag), "latest") == 0)
		str_set(&ref.tag, NULL);
	familiar = image_ref_familiar(&ref);
	for_platform = xasprintf("%s::%s", familiar, platform);
	found = context_get(p, for_platform);
	if (!found)
		found = context_get(p, familiar);
	return found ? found : context_get(p, name);
}

bool plan_is_git_url(const char *text)
{
	static const char user[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" DIGITS "-_";
	size_t n = strcspn(text, "?#");

	if (str_has_prefix(text, "git://") || str_has_prefix(text, "ssh://"))
		return true;
	if (url_is_http(text))
		return n > 4 && strncmp(text + n - 4, ".git", 4) == 0;
	n = strspn(text, user); /* the form of scp: user@host:path */
	return n > 0 && text[n] == '@' && text[n + strcspn(text + n, ":/")] == ':';
}

int origin_find(struct planner *p, const char *name, const char *platform, struct origin *ret)
{
	const struct strmap_entry *context = context_find(p, name, platform);
	const char *value = context ? context->value : NULL;

	*ret = (struct origin){.context = context ? context->key : NULL};
	if (!value) {
		ret->image = name;
	} else if (str_has_prefix(value, IMAGE_SCHEME)) {
		ret->image = value + strlen(IMAGE_SCHEME);
	} else if (str_has_prefix(value, INPUT_SCHEME)) {
		ret->image = value;
		ret->prior_result = true;
	} else if (str_has_prefix(value, "local:") || url_is_http(value) ||
		   plan_is_git_url(value)) {
		ret->location = value;
	} else {
		return err_set(
			p->e, -ENOSYS,
			"the source \"%.*s\" of the named context %.100s is not supported; use "
			"a directory, a URL or docker-image://",
			(int)MIN_OF(strcspn(value, ":"), (size_t)40), value, context->key);
	}
	if (ret->image && strcmp(ret->image, "scratch") == 0)
		ret->image = NULL;
	return 0;
}

/* ---- Inputs ---- */

static int stage_by_number(struct planner *p, const char *text, struct draft **ret)
{
	unsigned long index = strtoul(text, NULL, 10);

	if (index >= p->texts.n)
		return err_set(p->e, -EINVAL, "invalid stage index %.20s; the stages are 0 to %zu",
			       text, p->texts.n - 1);
	*ret = &p->drafts[index];
	return 0;
}

int input_find(struct planner *p, const struct draft *d, const char *from, struct plan_input *ret)
{
	struct draft *stage = NULL;
	struct origin o = {0};
	int rc;

	if (!str_is_set(from))
		return source_add(p, &(struct plan_source){.kind = PLAN_CONTEXT}, ret);
	if (strchr(from, '$'))
		return err_set(p->e, -EINVAL,
			       "variable expansion is not supported for --from; add the stage "
			       "\"FROM %.100s AS name\" and refer to it by that name",
			       from);
	rc = search_spend(p, from, p->texts.n + p->images.n);
	if (rc == 0 && !from[strspn(from, DIGITS)])
		rc = stage_by_number(p, from, &stage);
	else if (rc == 0)
		rc = origin_find(p, from, p->platform_text, &o);
	if (rc < 0)
		return rc;
	if (o.location)
		return source_add(p,
				  &(struct plan_source){.name = (char *)o.context,
							.location = (char *)o.location},
				  ret);
	/* If several stages have the name, an earlier one is meant. */
	if (!stage)
		stage = draft_find(p, from, (size_t)(d - p->drafts));
	if (!stage)
		stage = draft_find(p, from, p->texts.n);
	if (!stage)
		return o.image ? image_input(p, &o, ret) : empty_input(p, ret);
	*ret = (struct plan_input){PLAN_STAGE, stage->index};
	return draft_require(p, stage);
}

/* ---- Sources ---- */

int source_add(struct planner *p, const struct plan_source *source, struct plan_input *ret)
{
	int rc = search_spend(p, str_or_empty(source->location), p->plan.sources.n);

	if (rc < 0)
		return rc;
	*ret = (struct plan_input){.kind = PLAN_SOURCE};
	for (; ret->index < p->plan.sources.n; ret->index++) {
		const struct plan_source *known = &p->plan.sources.v[ret->index];

		if (known->kind == source->kind && str_same(known->name, source->name) &&
		    str_same(known->location, source->location) &&
		    str_same(known->checksum, source->checksum) &&
		    known->keep_git_dir == source->keep_git_dir)
			return 0;
	}
	if (p->plan.sources.n == LIMIT_PLAN_SOURCES)
		return err_set(p->e, -EMSGSIZE, "the build reads more than %d contexts and URLs",
			       LIMIT_PLAN_SOURCES);
	table_copy(&plan_source_table, LIST_ADD(&p->plan.sources), source);
	return 0;
}

void input_read(struct planner *p, struct plan_input input, const char *path)
{
	auto_free char *clean = NULL;
	char *any_depth;

	if (input.kind != PLAN_SOURCE)
		return;
	clean = config_path(NULL, path);
	/* The paths that a client is asked for have no "**", so ask for all that is above it. */
	any_depth = strstr(clean, "**");
	if (any_depth) {
		*any_depth = '\0';
		*strrchr(clean, '/') = '\0';
	}
	strs_add(&p->plan.sources.v[input.index].paths, clean + (*clean == '/'));
}

void sources_finish(struct plan *plan)
{
	LIST_EACH (source, &plan->sources) {
		strings_sort_unique(&source->paths);
		if (source->paths.n > 0 && !*source->paths.v[0])
			strs_done(&source->paths); /* a step reads the root */
	}
}
