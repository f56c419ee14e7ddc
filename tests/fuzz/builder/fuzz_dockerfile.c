/*
 * Fuzzes the Dockerfile parser and the planner, and the changes of commit and import.
 *
 * In an accepted plan, every input must exist and every stage must come after those that it needs.
 * The input's size selects the options of the build.
 *
 * Input: Dockerfiles
 * Runs in: `shoald`, as root
 * Covers: builder/dockerfile/ builder/plan/
 */
#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "builder/dockerfile/changes.h"
#include "builder/plan/plan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int resolve(void *arg, const char *ref, const char *platform, struct plan_image *ret,
		   struct err *e)
{
	if (strcmp(ref, "missing") == 0)
		return err_set(e, -ENOENT, "no such image");
	if (strcmp(ref, "onbuild") == 0)
		strs_add(&ret->config.config.on_build, "RUN --mount=from=build,target=/b make");
	ret->name = xstrdup(ref);
	return image_config_platform(&ret->config, platform, e);
}

static void input_check(const struct plan *plan, size_t stage, struct plan_input input)
{
	assert(input.kind != PLAN_STAGE || input.index < stage);
	assert(input.kind != PLAN_SOURCE || input.index < plan->sources.n);
}

static void step_check(const struct plan *plan, size_t stage, const struct plan_step *step)
{
	assert(step->instruction && (step->name || !(step->run || step->copy || step->mkdir)));
	if (step->copy) {
		assert(step->copy->dest[0] == '/' && !strstr(step->copy->dest, "/../"));
		LIST_EACH (item, &step->copy->items)
			input_check(plan, stage, item->input);
	}
	if (step->run) {
		assert(step->run->args.n > 0 && step->run->cwd[0] == '/');
		LIST_EACH (mount, &step->run->mounts) {
			assert(mount->env || (mount->target[0] == '/' && mount->target[1]));
			input_check(plan, stage, mount->input);
		}
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	struct build_request request = {.classic = size % 2};
	const struct plan_options options = {
		"Dockerfile", (const char *)data, size, &request, resolve, NULL};
	struct plan plan = {0};
	struct build_lines lines;
	struct err e = ERR_INIT;

	(void)image_changes_check(&(struct strs){&text, 1}, &e);
	strmap_set(&request.args, "VERSION", "1.2.3");
	strmap_set(&request.contexts, "files", "local:files");
	strmap_set(&request.contexts, "prior", "input:prior");
	strmap_set(&request.contexts, "image", "docker-image://alpine");
	strmap_set(&request.contexts, "git", "https://git.test/a.git#main:dir");
	strmap_set(&request.contexts, "tar", "https://files.test/a.tar");
	if (size % 5 == 0) {
		strmap_set(&request.args, "SOURCE_DATE_EPOCH", "1700000000");
		strmap_set(&request.args, "HTTP_PROXY", "http://proxy.test");
		strmap_set(&request.labels, "a", "b");
		strs_add(&request.no_cache_stages, "build");
		request.run.allow_host_network = request.run.allow_insecure = true;
	}
	if (size % 7 == 0)
		request.target = xstrdup("build");
	if (size % 3 == 0) {
		strs_add(&request.platforms, "linux/amd64");
		strs_add(&request.platforms, "linux/arm/v7");
	}
	e = ERR_INIT;
	if (plan_make(&options, &plan, &lines, &e) < 0)
		assert(e.msg[0] && lines.first <= lines.last);
	for (size_t i = 0; i < plan.stages.n; i++) {
		input_check(&plan, i, plan.stages.v[i].base);
		LIST_EACH (step, &plan.stages.v[i].steps)
			step_check(&plan, i, step);
	}
	plan_done(&plan);
	table_done(&build_request_table, &request);
	return 0;
}
