/*
 * Tests the options of a Solve call, results in gateway mode, and excerpts of a Dockerfile.
 */
#include "unit/test.h"

#include "base/limits/build/buildkit.h"
#include "base/limits/build/export.h"
#include "builder/buildkit/excerpt.h"
#include "builder/buildkit/options.h"
#include "builder/buildkit/result.h"

#define CHAIN "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static struct bk_solve_request solve;
static struct build_request request;
static struct err e;

static int reset(void **state)
{
	table_done(&bk_solve_request_table, &solve);
	table_done(&build_request_table, &request);
	return 0;
}

/* Reads a request with attributes given as keys and values, which end with NULL. */
static int read_with(const char *const *attrs)
{
	if (!solve.frontend)
		solve.frontend = xstrdup(BK_FRONTEND_DOCKERFILE);
	for (; *attrs; attrs += 2)
		strmap_set(&solve.frontend_attrs, attrs[0], attrs[1]);
	table_done(&build_request_table, &request);
	return options_read_request(&solve, NULL, &request, &e);
}
#define READ(...) read_with((const char *const[]){__VA_ARGS__, NULL})

static void attributes_become_a_request(void **state)
{
	strs_add(&solve.entitlements, "network.host");
	assert_ok(READ("filename", "app.Dockerfile", "target", "test", "build-arg:A", "1,2",
		       "label:l", "", "context:base", "docker-image://alpine", "platform",
		       "linux/amd64,linux/arm64", "no-cache", "a,b", "image-resolve-mode", "pull",
		       "force-network-mode", "host", "add-hosts", "a=10.0.0.1,b=::1", "shm-size",
		       "4096", "memswap", "-1", "build-arg:BUILDKIT_SANDBOX_HOSTNAME", "h",
		       "vcs:revision", "1234", "attest:sbom", "type=sbom,disabled=true",
		       "frontend.caps", "moby.buildkit.frontend.contexts+forward"),
		  &e);
	assert_null(request.context);
	assert_string_equal(request.context_mount, "context");
	assert_string_equal(request.dockerfile_mount, "dockerfile");
	assert_string_equal(request.dockerfile, "app.Dockerfile");
	assert_string_equal(request.target, "test");
	assert_string_equal(strmap_get(&request.args, "A"), "1,2");
	assert_string_equal(strmap_get(&request.labels, "l"), "");
	assert_string_equal(strmap_get(&request.contexts, "base"), "docker-image://alpine");
	assert_int_equal(request.platforms.n, 2);
	assert_true(request.pull && !request.no_cache && request.no_cache_stages.n == 2);
	assert_true(request.run.allow_host_network && !request.run.allow_insecure);
	assert_string_equal(request.run.network, "host");
	assert_string_equal(request.run.hosts.v[1], "b=::1");
	assert_string_equal(request.run.hostname, "h");
	assert_true(request.run.shm_size == 4096 && request.run.memory_swap == -1);
	assert_ok(READ("no-cache", ""), &e);
	assert_true(request.no_cache);
}

static void a_remote_context_contains_the_dockerfile(void **state)
{
	assert_ok(READ("context", BUILD_UPLOAD_PREFIX "x"), &e);
	assert_string_equal(request.context, BUILD_UPLOAD_PREFIX "x");
	assert_null(request.dockerfile_mount);
	assert_ok(READ("dockerfilekey", "dockerfile"), &e);
	assert_string_equal(request.dockerfile_mount, "dockerfile");
}

static void bad_options_are_refused_by_name(void **state)
{
	static const struct {
		const char *key, *value;
		int code;
		const char *named;
	} cases[] = {
		{"shm-size", "1m", -EINVAL, "shm-size"},
		{"memory", "99999999999999999999", -EINVAL, "memory"},
		{"image-resolve-mode", "never", -EINVAL, "never"},
		{"force-network-mode", "host", -EINVAL, "network.host"},
		{"force-network-mode", "web", -EINVAL, "web"},
		{"cache-imports", "[1]", -EINVAL, "cache-imports"},
		{"multi-platform", "perhaps", -EINVAL, "perhaps"},
		{"multi-platform", "1", -ENOSYS, "MULTI_PLATFORM"},
		{"requestid", "frontend.lint", -ENOSYS, "frontend.lint"},
		{"attest:provenance", "mode=max", -ENOSYS, "attest:provenance"},
		{"frontend.caps", "moby.future+forward", -ENOSYS, "moby.future"},
		{"build-arg:BUILDKIT_SYNTAX", "r2d4/mocker", -ENOSYS, "r2d4/mocker"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		reset(NULL);
		assert_int_equal(READ(cases[i].key, cases[i].value), cases[i].code);
		assert_non_null(strstr(e.msg, cases[i].named));
	}
	reset(NULL);
	solve.frontend = xstrdup(BK_FRONTEND_GATEWAY);
	assert_ok(READ("source", "docker/dockerfile:1"), &e);
	assert_int_equal(READ("source", "r2d4/mocker"), -ENOSYS);
}

static void a_cache_that_is_named_twice_is_imported_once(void **state)
{
	struct bk_target *cache = LIST_ADD(&solve.cache.imports);

	cache->type = xstrdup("registry");
	strmap_set(&cache->attrs, "ref", "a");
	assert_ok(READ("cache-imports", "[{\"Type\":\"registry\",\"Attrs\":{\"ref\":\"a\"}}]",
		       "cache-from", "a,b"),
		  &e);
	assert_int_equal(request.cache_from.list.n, 2);
	assert_string_equal(strmap_get(&request.cache_from.list.v[1].attrs, "ref"), "b");
}

static void caches_beyond_the_limit_are_not_compared(void **state)
{
	auto_buf refs = BUF_INIT(1 << 20);

	for (int i = 0; i < 100 * LIMIT_BUILD_OUTPUTS; i++)
		(void)buf_addf(&refs, "cache%d,", i);
	assert_ok(READ("cache-from", refs.p), &e);
	assert_int_equal(request.cache_from.list.n, LIMIT_BUILD_OUTPUTS + 1);
}

static void a_result_becomes_an_input(void **state)
{
	struct build_image image = {.platform = (char *)"linux/amd64", .state.chain = CHAIN};
	struct bk_definition *input = MAP_PUT(&solve.frontend_inputs, "base");
	struct bk_result sent = {0}, returned;

	result_describe(&(struct build_result){.images = {&image, 1}}, &sent);
	table_copy(&bk_definition_table, input, &sent.ref->definition);
	assert_ok(READ("input-metadata:base", "{\"containerimage.config\":\"e30=\"}"), &e);
	assert_string_equal(MAP_GET(&request.inputs, "base")->chain, CHAIN);
	assert_string_equal(MAP_GET(&request.inputs, "base")->config, "{}");
	assert_int_equal(READ("input-metadata:base", "{\"containerimage.config\":\"!\"}"), -EINVAL);
	str_set(&input->ops.v[0].source->identifier, "docker-image://alpine");
	assert_int_equal(READ("target", ""), -ENOSYS);

	table_copy(&bk_result_table, &returned, &sent);
	assert_true(result_is_unchanged(&sent, &returned));
	returned.metadata.v[0].value.p[0] = ' ';
	assert_false(result_is_unchanged(&sent, &returned));
	table_done(&bk_result_table, &returned);
	table_done(&bk_result_table, &sent);
}

static void an_excerpt_keeps_the_line_numbers(void **state)
{
	const char *text = "1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n11\n12\n13";
	auto_free char *middle = excerpt_of(text, (struct build_lines){7, 7});
	auto_free char *end = excerpt_of(text, (struct build_lines){12, 13});
	auto_free char *large = xcalloc(1, LIMIT_BUILDKIT_EXCERPT + 2);

	assert_string_equal(middle, "\n\n3\n4\n5\n6\n7\n8\n9\n10\n11\n");
	assert_string_equal(end, "\n\n\n\n\n\n\n8\n9\n10\n11\n12\n13");
	assert_null(excerpt_of(text, (struct build_lines){0, 0}));
	memset(large, 'x', LIMIT_BUILDKIT_EXCERPT + 1);
	assert_null(excerpt_of(large, (struct build_lines){1, 1}));
}

#define CASE(fn) cmocka_unit_test_teardown(fn, reset)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(attributes_become_a_request),
		CASE(a_remote_context_contains_the_dockerfile),
		CASE(bad_options_are_refused_by_name),
		CASE(a_cache_that_is_named_twice_is_imported_once),
		CASE(caches_beyond_the_limit_are_not_compared),
		CASE(a_result_becomes_an_input),
		CASE(an_excerpt_keeps_the_line_numbers),
	};

	return RUN_TESTS(tests);
}
