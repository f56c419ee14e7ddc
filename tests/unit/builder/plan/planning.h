/*
 * Planning Dockerfiles in tests, with images that exist only as names.
 */
#pragma once

#include "unit/test.h"

#include "builder/plan/plan.h"

#define PLAN_JSON_MAX (1u << 20)

/* A test sets the request, plans, and inspects the rest. */
struct planning {
	struct build_request request;
	struct plan plan;
	struct strs resolved; /* "reference platform" */
	struct build_lines lines;
	struct err e;
};

/* Every image exists, except those that start with "missing". */
static int fake_resolve(void *arg, const char *ref, const char *platform, struct plan_image *ret,
			struct err *e)
{
	struct planning *t = arg;
	struct image_run *run = &ret->config.config;

	*LIST_ADD(&t->resolved) = xasprintf("%s %s", ref, platform);
	if (strncmp(ref, "missing", strlen("missing")) == 0)
		return err_set(e, -ENOENT, "no such image: %s", ref);
	ret->name = xasprintf("full/%s", ref);
	strs_add(&run->env, "PATH=/bin");
	strs_add(&run->cmd, "sh");
	run->hostname = xstrdup("left-over");
	if (strcmp(ref, "onbuild") == 0) {
		strs_add(&run->on_build, "ENV T=1");
		strs_add(&run->on_build, "COPY --from=tools /t /t");
	}
	if (strcmp(ref, "bad-trigger") == 0)
		strs_add(&run->on_build, "FROM a");
	return image_config_platform(&ret->config,
				     strcmp(ref, "s390") == 0 ? "linux/s390x" : platform, e);
}

static inline void planning_done(struct planning *t)
{
	table_done(&build_request_table, &t->request);
	plan_done(&t->plan);
	strs_done(&t->resolved);
}
#define auto_planning CLEANUP(planning_done) struct planning

static inline int plan_bytes(struct planning *t, const char *text, size_t n)
{
	const struct plan_options options = {"Dockerfile", text, n, &t->request, fake_resolve, t};

	plan_done(&t->plan);
	strs_done(&t->resolved);
	return plan_make(&options, &t->plan, &t->lines, &t->e);
}

/* Plans the text, and returns its first target. */
static inline const struct plan_stage *planned(struct planning *t, const char *text)
{
	assert_ok(plan_bytes(t, text, strlen(text)), &t->e);
	return &t->plan.stages.v[t->plan.targets.v[0]];
}

static inline void refused(struct planning *t, const char *text, const char *why)
{
	if (plan_bytes(t, text, strlen(text)) == 0)
		fail_msg("accepted: %.200s", text);
	if (!strstr(t->e.msg, why))
		fail_msg("%.200s: %s", text, t->e.msg);
	assert_int_equal(t->plan.stages.n, 0);
}

/* Returns the object as JSON with single quotes. The caller frees it. */
static inline char *json_of(const struct table *table, const void *obj)
{
	auto_buf json = BUF_INIT(PLAN_JSON_MAX);

	assert_int_equal(json_write(table, obj, &json), 0);
	for (char *c = json.p; (c = strchr(c, '"'));)
		*c = '\'';
	return buf_take(&json);
}

static inline void json_has(const struct table *table, const void *obj, const char *part)
{
	auto_free char *json = json_of(table, obj);

	if (!strstr(json, part))
		fail_msg("%s\nis not in\n%s", part, json);
}

/* Compares a list with `want`, in which '|' follows each item. */
static inline void list_is(const struct strs *list, const char *want)
{
	auto_buf text = BUF_INIT(PLAN_JSON_MAX);

	STRS_EACH (item, list)
		(void)buf_addf(&text, "%s|", item);
	assert_string_equal(buf_text(&text), want);
}

/* Compares one string of every step that has it, as list_is() does. */
static inline void steps_are(const struct plan *plan, size_t offset, const char *want)
{
	struct strs list = {0};

	LIST_EACH (stage, &plan->stages) {
		for (size_t i = 0; i <= stage->steps.n; i++) {
			const struct plan_step *step = i ? &stage->steps.v[i - 1] : &stage->from;
			const char *text = *(char *const *)((const char *)step + offset);

			if (text)
				strs_add(&list, text);
		}
	}
	list_is(&list, want);
	strs_done(&list);
}
#define STEPS_ARE(t, member, want) steps_are(&(t)->plan, offsetof(struct plan_step, member), want)
