/*
 * Tests for builder/plan/plan.h: stages, arguments, platforms, triggers and named contexts.
 */
#include "unit/builder/plan/planning.h"

static void only_needed_stages_are_planned(void **state)
{
	static const char text[] = "FROM missing AS unused\nFROM a AS Build\nRUN make\n"
				   "FROM a\nCOPY --from=build /x /\nCOPY --from=b /y /\n"
				   "COPY --from=b:latest /z /\nCOPY --from=1 /x /\n";
	auto_planning t = {0};

	strs_add(&t.request.platforms, "linux/amd64");
	(void)planned(&t, text);
	list_is(&t.resolved, "a linux/amd64|b linux/amd64|");
	STEPS_ARE(&t, name,
		  "[build 2/2] RUN make|FROM full/b|"
		  "[stage-2 1/5] FROM full/a|[stage-2 2/5] COPY --from=build /x /|"
		  "[stage-2 3/5] COPY --from=b /y /|[stage-2 4/5] COPY --from=b:latest /z /|"
		  "[stage-2 5/5] COPY --from=1 /x /|");
	t.request.target = xstrdup("BUILD");
	strs_add(&t.request.no_cache_stages, "build");
	assert_true(planned(&t, text)->no_cache);
	assert_int_equal(t.plan.stages.n, 1);
	str_set(&t.request.target, "biuld");
	refused(&t, text, "target stage \"biuld\" could not be found; did you mean build?");
}

static void a_stage_may_use_a_later_one(void **state)
{
	auto_planning t = {.request.target = xstrdup("first")};
	const struct plan_stage *first =
		planned(&t, "FROM scratch AS first\nRUN --mount=from=later,target=/l a\n"
			    "FROM later AS later\n");

	assert_string_equal(t.plan.stages.v[first->steps.v[0].run->mounts.v[0].input.index].name,
			    "later");
	assert_int_equal(t.plan.targets.v[0], 1);
	assert_int_equal(t.resolved.n, 1);
}

static void circular_stages_are_refused(void **state)
{
	auto_planning t = {0};

	refused(&t, "FROM a AS x\nCOPY --from=x / /", "Dockerfile:2: circular dependency detected");
	refused(&t, "FROM a AS x\nCOPY --from=y / /\nFROM x AS y\n", "on stage: y");
	refused(&t, "FROM a\nRUN --mount=from=0,target=/a a", "on stage: stage-0");
}

static void a_classic_build_has_every_instruction(void **state)
{
	auto_planning t = {.request = {.classic = true, .target = xstrdup("b")}};

	strmap_set(&t.request.args, "UNUSED", "1");
	strmap_set(&t.request.args, "http_proxy", "p");
	strmap_set(&t.request.labels, "l", "v");
	(void)planned(&t, "ARG V=1\nFROM a\nENV A=1\nFROM b AS b\nCOPY --from=c / /\nFROM missing");
	STEPS_ARE(&t, instruction,
		  "ARG V=1|FROM a|ENV A=1|FROM b AS b|COPY --from=c / /|LABEL l=v|");
	assert_int_equal(t.plan.warnings.n, 1);
	assert_string_equal(t.plan.warnings.v[0].message,
			    "One or more build-args [UNUSED] were not consumed");
}

static void arguments_have_scopes(void **state)
{
	auto_planning t = {0};
	const struct plan_stage *last;

	strmap_set(&t.request.args, "GIVEN", "yes");
	strmap_set(&t.request.args, "UNDECLARED", "no");
	last = planned(&t, "ARG G=g H=${G}h HIDDEN=1\nFROM a$H AS base\nARG H UNSET GIVEN=no\n"
			   "RUN a\nFROM base\nARG TARGETSTAGE B=$H\nENV E=$G$B\nRUN b\n");
	assert_non_null(strstr(t.resolved.v[0], "agh "));
	list_is(&last->steps.v[2].run->env,
		"PATH=/bin|H=gh|GIVEN=yes|TARGETSTAGE=default|B=gh|E=gh|");
	list_is(&last->config.config.env, "PATH=/bin|E=gh|");
	STEPS_ARE(&t, history,
		  "ARG H UNSET GIVEN=no|RUN |3 H=gh UNSET= GIVEN=yes /bin/sh -c a # buildkit|"
		  "ARG TARGETSTAGE B=gh|ENV E=gh|"
		  "RUN |2 TARGETSTAGE=default B=gh /bin/sh -c b # buildkit|");
	(void)planned(&t, "FROM a\nARG GIVEN=${NONE:?}");
	refused(&t, "FROM a\nARG A=\"${NONE:?give it}\"", "Dockerfile:2: NONE: give it");
}

static void proxies_and_indexes_stay_out_of_keys(void **state)
{
	auto_planning t = {0};
	auto_buf before = BUF_INIT(PLAN_JSON_MAX), after = BUF_INIT(PLAN_JSON_MAX);
	const struct plan_step *step;

	step = &planned(&t, "FROM a\nRUN --mount=from=b,dst=/b a")->steps.v[0];
	assert_int_equal(tlv_write(&plan_run_table, step->run, &before), 0);
	strmap_set(&t.request.args, "http_proxy", "p");
	step = &planned(&t, "FROM a\nCOPY --from=c / /\nRUN --mount=from=b,dst=/b a")->steps.v[1];
	assert_int_equal(tlv_write(&plan_run_table, step->run, &after), 0);
	assert_int_equal(before.len, after.len);
	assert_memory_equal(before.p, after.p, before.len);
	list_is(&step->run->proxy_env, "HTTP_PROXY=p|http_proxy=p|");
	assert_string_equal(step->history, "RUN /bin/sh -c a # buildkit");
	step = &planned(&t, "FROM a\nARG http_proxy\nRUN a")->steps.v[1];
	list_is(&step->run->env, "PATH=/bin|http_proxy=p|");
	list_is(&step->run->proxy_env, "HTTP_PROXY=p|");
}

static void each_platform_has_its_stages(void **state)
{
	auto_planning t = {0};

	strs_add(&t.request.platforms, "linux/arm64/v8");
	strs_add(&t.request.platforms, "linux/arm");
	strmap_set(&t.request.args, "BUILDPLATFORM", "linux/amd64");
	(void)planned(&t, "FROM --platform=$BUILDPLATFORM a AS b\nARG TARGETARCH TARGETVARIANT\n"
			  "RUN cc $TARGETARCH$TARGETVARIANT\nFROM scratch\nCOPY --from=b /a /\n");
	list_is(&t.resolved, "a linux/amd64|");
	STEPS_ARE(&t, name,
		  "[linux/amd64 b 1/2] FROM full/a|[linux/amd64->arm64 b 2/2] RUN cc arm64|"
		  "[linux/arm64 stage-1 1/1] COPY --from=b /a /|"
		  "[linux/amd64->arm/v7 b 2/2] RUN cc armv7|"
		  "[linux/arm/v7 stage-1 1/1] COPY --from=b /a /|");
	json_has(&image_config_table, &t.plan.stages.v[t.plan.targets.v[1]].config,
		 "'architecture':'arm','variant':'v7','os':'linux'");
	refused(&t, "FROM --platform=$NONE a", "empty platform value");
	refused(&t, "FROM --platform=nonsense a", "invalid platform");
}

static void triggers_run_once_in_the_next_stage(void **state)
{
	auto_planning t = {0};
	const struct plan_stage *last =
		planned(&t, "FROM a AS tools\nFROM onbuild AS one\nonbuild run <<E\nx\nE\n"
			    "FROM one AS two\nFROM two\n");

	STEPS_ARE(&t, name,
		  "[tools 1/1] FROM full/a|[one 1/2] FROM full/onbuild|"
		  "[one 2/2] ONBUILD COPY --from=tools /t /t|[two 1/1] ONBUILD RUN <<E (x)|");
	list_is(&t.plan.stages.v[1].config.config.on_build, "RUN <<E\nx\nE|");
	list_is(&last->config.config.on_build, "");
	list_is(&last->config.config.env, "PATH=/bin|T=1|");
	refused(&t, "FROM bad-trigger",
		"Dockerfile:1: the base's trigger ONBUILD FROM a: FROM isn't");
	refused(&t, "FROM a AS x\nONBUILD RUM a\nFROM x", "did you mean RUN?");
}

static void named_contexts_replace_images_and_stages(void **state)
{
	auto_planning t = {0};

	strs_add(&t.request.platforms, "linux/amd64");
	strmap_set(&t.request.contexts, "missing", "docker-image://other");
	strmap_set(&t.request.contexts, "stage", "input:k");
	strmap_set(&t.request.contexts, "dir", "local:d");
	strmap_set(&t.request.contexts, "p", "docker-image://missing");
	strmap_set(&t.request.contexts, "p::linux/amd64", "https://example.test/r.git");
	strmap_set(&t.request.contexts, "layout", "oci-layout://store");
	(void)planned(&t,
		      "FROM missing2 AS stage\nRUN never\nFROM docker.io/library/missing:latest\n"
		      "COPY --from=stage /a /\nCOPY --from=dir b /\nCOPY --from=p c /\n");
	list_is(&t.resolved, "other linux/amd64|input:k linux/amd64|");
	assert_int_equal(t.plan.stages.v[0].steps.n, 0);
	json_has(&plan_table, &t.plan,
		 "'sources':[{'kind':'context','name':'dir','location':'local:d','paths':['b']},"
		 "{'kind':'context','name':'p::linux/amd64',");
	json_has(&plan_copy_table, planned(&t, "FROM dir")->steps.v[0].copy, "'path':'/'");
	refused(&t, "FROM layout", "\"oci-layout\" of the named context layout is not supported");
	(void)planned(&t, "FROM input:k");
	list_is(&t.resolved, "docker.io/library/input:k linux/amd64|");
}

static void other_frontends_are_refused(void **state)
{
	auto_planning t = {0};

	(void)planned(&t, "# syntax=docker/dockerfile:1\nFROM a");
	(void)planned(&t, "#Syntax = docker.io/docker/dockerfile-upstream:master-labs \nFROM a");
	(void)planned(&t, "# a comment\n# syntax=example/other\nFROM a");
	refused(&t, "#!/bin/x\n# syntax=example/other\nnot: a Dockerfile", "example/other");
	assert_int_equal(t.lines.first, 2);
	strmap_set(&t.request.args, "BUILDKIT_SYNTAX", "example/other");
	refused(&t, "FROM a", "example/other");
}

static void common_mistakes_get_warnings(void **state)
{
	static const char text[] = "FROM s390 AS a\nFROM a AS a\nENV API_TOKEN=1 TOKEN_FILE=2\n"
				   "RUN a \\\n\n b\nCMD ['a']\nCMD [ \"$a\" = b ]\n";
	static const char *const rules[] = {
		"DuplicateStageName",    "InvalidBaseImagePlatform",
		"SecretsUsedInArgOrEnv", "NoEmptyContinuation",
		"JSONArgsRecommended",   "MultipleInstructionsDisallowed"};
	auto_planning t = {0};

	strs_add(&t.request.platforms, "linux/amd64");
	(void)planned(&t, text);
	assert_int_equal(t.plan.warnings.n, ARRAY_LEN(rules));
	for (size_t i = 0; i < ARRAY_LEN(rules); i++)
		assert_memory_equal(t.plan.warnings.v[i].message, rules[i], strlen(rules[i]));
	refused(&t, "# check=error=true\nFROM a\nARG PASSWORD",
		"Dockerfile:3: SecretsUsedInArgOrEnv");
	(void)planned(&t,
		      "# check=skip=A, SecretsUsedInArgOrEnv; error=true\nFROM a\nARG PASSWORD");
	refused(&t, "# check=strict\nFROM a", "Dockerfile:1: invalid check option");
	strmap_set(&t.request.args, "BUILDKIT_DOCKERFILE_CHECK", "skip=all");
	(void)planned(&t, text);
	assert_int_equal(t.plan.warnings.n, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_needed_stages_are_planned),
		TEST(a_stage_may_use_a_later_one),
		TEST(circular_stages_are_refused),
		TEST(a_classic_build_has_every_instruction),
		TEST(arguments_have_scopes),
		TEST(proxies_and_indexes_stay_out_of_keys),
		TEST(each_platform_has_its_stages),
		TEST(triggers_run_once_in_the_next_stage),
		TEST(named_contexts_replace_images_and_stages),
		TEST(other_frontends_are_refused),
		TEST(common_mistakes_get_warnings),
	};

	return RUN_TESTS(tests);
}
