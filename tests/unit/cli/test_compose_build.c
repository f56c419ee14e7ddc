/*
 * The `build` sections of Compose services.
 */
#include "unit/cli/compose_rig.h"

static void make_building(struct made *m, const struct memory_file *files)
{
	make(m, files, NULL);
	assert_int_equal(m->rc, 0);
	stack_done(&m->s);
	strs_done(&m->p.problems);
	m->in.builds = COMPOSE_BUILDS_READ;
	stack_make(&m->p, "St", &m->s);
}

static void test_files_are_merged_and_paths_resolved(void **state)
{
	const struct memory_file files[] = {
		{"c.yml", "services: {web: {build: ./web}, api: {image: 'api:1', build: {}}}"},
		{"d.yml", "services: {web: {build: {args: [A=1, TAG, UNSET], dockerfile: Own}}}"},
		{"e.yml",
		 "services: {web: {build: {args: {B: 2}, ssh: [default, k=sock],\n"
		 "  extra_hosts: ['db:192.0.2.1'], secrets: [{source: token, target: t}],\n"
		 "  additional_contexts: [a=dir, 'b=service:api', 'c=docker-image://x']}}}\n"
		 "secrets: {token: {environment: TAG}}"},
		{NULL, NULL}};
	const struct stack_build *web;
	struct made m;

	make_building(&m, files);
	assert_sound(&m);
	web = &m.s.builds.v[0];
	assert_string_equal(service(&m, "St_web")->task.container->image, "st_web");
	assert_string_equal(web->dockerfile, "/dir/web/Own");
	assert_int_equal(web->args.n, 3);
	assert_string_equal(strmap_get(&web->args, "TAG"), "7");
	assert_string_equal(web->ssh.v[1], "k=/dir/sock");
	assert_string_equal(web->hosts.v[0], "db=192.0.2.1");
	assert_string_equal(strmap_get(&web->contexts, "a"), "/dir/dir");
	assert_string_equal(strmap_get(&web->contexts, "b"), "service:api");
	assert_string_equal(strmap_get(&web->contexts, "c"), "docker-image://x");
	assert_string_equal(web->secrets.v[0].name, "t");
	assert_int_equal(m.s.secrets.n, 0);
	assert_string_equal(m.s.builds.v[1].tags.v[0], "api:1");
	assert_string_equal(m.s.builds.v[1].context, "/dir");
	unmake(&m);
}

static void test_mistakes_are_named(void **state)
{
	static const char *const cases[][2] = {
		{"build: {cache_to: [x]}", "cache_to is not supported"},
		{"build: {colour: red}", "unknown key colour"},
		{"build: [a]", "build must be a map"},
		{"build: {args: text}", "args must be a map or a list"},
		{"build: {dockerfile: a, dockerfile_inline: b}", "both dockerfile and"},
		{"build: {secrets: [missing]}", "missing is not declared"},
		{"build: {secrets: [kept]}", "cannot read the external secret kept"},
		{"build: ., image: 'a@sha256:0'", "it names a digest"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_free char *text = xasprintf(
			"{services: {a: {%s}}, secrets: {kept: {external: true}}}", cases[i][0]);
		struct made m;

		make_building(&m, (const struct memory_file[]){{"c.yml", text}, {NULL, NULL}});
		if (m.p.problems.n != 1 || !strstr(m.p.problems.v[0], cases[i][1]))
			fail_msg("%s is not refused with %s", text, cases[i][1]);
		unmake(&m);
	}
	refuses("services: {a: {build: .}}", "deploy with --build");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_files_are_merged_and_paths_resolved),
		TEST(test_mistakes_are_named),
	};

	return RUN_TESTS(tests);
}
