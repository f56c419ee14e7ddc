/*
 * The `build` sections of Compose services.
 */
#include "unit/model/compose_rig.h"

#include <sys/stat.h>

#include "model/compose/present.h"
#include "cli/stack/stack.h"

static void make_building(struct made *m, const struct memory_file *files)
{
	make(m, files, NULL);
	assert_int_equal(m->rc, 0);
	stack_done(&m->s);
	strs_done(&m->p.problems);
	strs_done(&m->p.warnings);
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

static void test_keys_reach_the_request(void **state)
{
	static const char *const options[][2] = {
		{"platform", "linux/amd64,linux/arm64"},
		{"image-resolve-mode", "pull"},
		{"no-cache", "one,two"},
		{"shm-size", "2097152"},
		{"ulimit", "nproc=5:5,nofile=1:2"},
		{"force-network-mode", "host"},
		{"cache-imports", "[{\"Type\":\"registry\",\"Attrs\":{\"ref\":\"from\"}}]"},
	};
	const struct memory_file files[] = {
		{"c.yml",
		 "services: {a: {build: {platforms: [linux/amd64, linux/arm64], pull: true,\n"
		 "  no_cache_filter: [one, two], shm_size: 2m, network: host, privileged: true,\n"
		 "  ulimits: {nproc: 5, nofile: {soft: 1, hard: 2}}, entitlements: "
		 "[network.host],\n"
		 "  cache_from: [from], cache_to: ['type=registry,ref=to,mode=max'],\n"
		 "  extra_hosts: {db: 192.0.2.1}, ssh: [default]}},\n"
		 "  b: {build: {no_cache: true, no_cache_filter: one}}}"},
		{NULL, NULL}};
	char dir[] = "/tmp/shoal-agent-XXXXXX";
	auto_free char *agent = xasprintf("%s/agent", mkdtemp(dir));
	struct build_spec spec;
	struct made m;

	assert_int_equal(mknod(agent, S_IFSOCK | 0600, 0), 0);
	assert_int_equal(setenv("SSH_AUTH_SOCK", agent, 1), 0);
	make_building(&m, files);
	assert_sound(&m);
	assert_int_equal(stack_build_spec(&m.s, &m.s.builds.v[0], &spec, &m.e), 0);
	assert_int_equal(unlink(agent), 0);
	assert_int_equal(rmdir(dir), 0);
	for (size_t i = 0; i < ARRAY_LEN(options); i++)
		assert_string_equal(strmap_get(&spec.request.frontend_attrs, options[i][0]),
				    options[i][1]);
	assert_int_equal(spec.request.entitlements.n, 2);
	assert_string_equal(spec.request.entitlements.v[1], "security.insecure");
	assert_string_equal(strmap_get(&spec.request.cache.exports.v[0].attrs, "mode"), "max");
	assert_string_equal(spec.hosts.v[0], "db=192.0.2.1");
	assert_string_equal(strmap_get(&spec.agents, "default"), getenv("SSH_AUTH_SOCK"));
	table_done(&build_spec_table, &spec);
	assert_int_equal(stack_build_spec(&m.s, &m.s.builds.v[1], &spec, &m.e), 0);
	assert_string_equal(strmap_get(&spec.request.frontend_attrs, "no-cache"), "");
	table_done(&build_spec_table, &spec);
	unmake(&m);
}

static void test_mistakes_are_named(void **state)
{
	static const char *const cases[][2] = {
		{"build: {sbom: true}", "sbom is not supported"},
		{"build: {args: [{a: b}]}", "args must be a map, or a list of strings"},
		{"build: {pull: true, additional_contexts: [x=service:b]}",
		 "cannot have both pull"},
		{"build: {colour: red}", "unknown key colour"},
		{"build: [a]", "build must be a map"},
		{"build: {ulimits: [a]}", "ulimits must be a map"},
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

static void test_a_section_that_is_not_built_has_no_effect(void **state)
{
	struct made m;

	make_text(&m,
		  "services: {a: {image: x, build: {colour: red, args: [{a: b}], secrets: [t]}}}\n"
		  "secrets: {t: {content: text}}");
	assert_sound(&m);
	assert_int_equal(m.s.builds.n, 0);
	assert_int_equal(m.s.secrets.n, 1);
	unmake(&m);
}

static void test_different_builds_of_one_image_cause_a_warning(void **state)
{
	const struct memory_file files[] = {
		{"c.yml",
		 "services: {a: {image: x, build: .}, b: {image: x, build: {context: .}},\n"
		 "  c: {image: x, build: other}}"},
		{NULL, NULL}};
	struct made m;

	make_building(&m, files);
	assert_int_equal(m.p.problems.n, 1);
	assert_non_null(
		strstr(m.p.problems.v[0], "services a and c build the image x differently"));
	unmake(&m);
}

static void test_config_makes_every_path_absolute(void **state)
{
	const struct compose_node *build;
	struct made m;

	make_text(&m, "services: {a: {image: x, build: {ssh: [default, k=sock]}}}");
	compose_present(&m.p, &m.s);
	build = compose_get(compose_get(compose_get(m.p.root, "services"), "a"), "build");
	assert_non_null(compose_get(build, "context"));
	assert_string_equal(compose_get(build, "context")->text, "/dir");
	assert_string_equal(compose_get(compose_get(build, "ssh"), "k")->text, "/dir/sock");
	unmake(&m);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_files_are_merged_and_paths_resolved),
		TEST(test_keys_reach_the_request),
		TEST(test_mistakes_are_named),
		TEST(test_a_section_that_is_not_built_has_no_effect),
		TEST(test_different_builds_of_one_image_cause_a_warning),
		TEST(test_config_makes_every_path_absolute),
	};

	return RUN_TESTS(tests);
}
