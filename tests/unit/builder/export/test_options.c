/*
 * Tests of the attributes of outputs and remote caches, in builder/export/options.h and export.h.
 */
#include "base/limits/build/export.h"
#include "builder/export/export.h"
#include "builder/export/options.h"
#include "builder/export/relax.h"
#include "builder/export/remote_cache.h"
#include "unit/test.h"

static void target_done(struct build_target *t)
{
	table_done(&build_target_table, t);
}
#define auto_target CLEANUP(target_done) struct build_target

/* Parses "TYPE KEY=VALUE ...". */
static struct build_target target_of(const char *text)
{
	auto_free char *copy = xstrdup(text);
	char *rest = copy;
	struct build_target t = {.type = xstrdup(strsep(&rest, " "))};

	for (char *value; (value = strsep(&rest, " "));) {
		const char *key = strsep(&value, "=");

		strmap_set(&t.attrs, key, value);
	}
	return t;
}

static void assert_refusal(int rc, const struct err *e, int code, const char *why)
{
	if (rc != code || !strstr(e->msg, why))
		fail_msg("expected \"%s\", but got %d: %s", why, rc, e->msg);
}

static void output_refused(const char *text, int code, const char *why)
{
	auto_target t = target_of(text);
	auto_output o = {0};
	struct err e = ERR_INIT;

	assert_refusal(output_read(&t, &o, &e), &e, code, why);
}

static void cache_refused(const char *text, int code, const char *why)
{
	auto_target t = target_of(text);
	auto_cache_export c = {0};
	struct err e = ERR_INIT;

	assert_refusal(cache_export_read(&t, &c, &e), &e, code, why);
}

static void test_what_clients_send_is_accepted(void **state)
{
	auto_target t =
		target_of("moby name=app,app:latest,localhost:5000/b:1 push=false load=true "
			  "unpack=false prefer-image-digest=true oci-artifact=false "
			  "registry.insecure=false compression=zstd compression-level=22");
	auto_output o = {0};
	struct err e = ERR_INIT;

	assert_ok(output_read(&t, &o, &e), &e);
	assert_true(o.type == OUTPUT_IMAGE && o.store && !o.push && !o.style.oci);
	assert_int_equal(o.names.n, 2);
	assert_string_equal(o.names.v[0], "docker.io/library/app:latest");
	assert_string_equal(o.names.v[1], "localhost:5000/b:1");
	assert_true(o.style.compression == LAYER_ZSTD && *o.style.level == 22);
}

/* Workflows set only "push" to false when they build a pull request. */
static void test_a_push_by_digest_can_be_turned_off(void **state)
{
	auto_target t =
		target_of("image name=a push-by-digest=true name-canonical=true push=false");
	auto_output o = {0};
	struct err e = ERR_INIT;

	assert_ok(output_read(&t, &o, &e), &e);
	assert_true(o.by_digest && !o.push);
}

static void test_a_cache_is_imported_with_the_attributes_of_its_export(void **state)
{
	auto_target t = target_of("registry ref=a mode=max image-manifest=true compression=zstd "
				  "compression-level=11 ignore-error=true");
	struct err e = ERR_INIT;
	const char *ref;

	assert_ok(cache_import_read(&t, &ref, &e), &e);
	assert_string_equal(ref, "a");
}

static void test_annotations_have_a_level_and_a_platform(void **state)
{
	auto_target t =
		target_of("oci annotation-index.a.b=1 annotation-manifest-descriptor[x86_64].c=2 "
			  "annotation.d[e]=3");
	auto_output o = {0};
	struct err e = ERR_INIT;
	const struct annotation *a;

	assert_ok(output_read(&t, &o, &e), &e);
	assert_int_equal(o.annotations.n, 3);
	a = o.annotations.v;
	assert_true(a[0].level == ANNOTATE_INDEX && !a[0].platform);
	assert_string_equal(a[0].key, "a.b");
	assert_true(a[1].level == ANNOTATE_MANIFEST_DESCRIPTOR);
	assert_string_equal(a[1].platform, "linux/amd64");
	assert_true(a[2].level == ANNOTATE_MANIFEST && !a[2].platform);
	assert_string_equal(a[2].key, "d[e]");
}

static void test_outputs_are_refused_by_name(void **state)
{
	output_refused("s3", -ENOSYS, "output type \"s3\"");
	output_refused("moby colour=red", -ENOSYS, "image output: the attribute \"colour\"");
	output_refused("local compression=gzip", -ENOSYS, "\"compression\"");
	output_refused("cacheonly push=true", -ENOSYS, "\"push\"");
	output_refused("oci tar=false", -ENOSYS, "tar=false is not supported");
	output_refused("oci push=true", -ENOSYS, "push=true is not supported");
	output_refused("image compression=estargz", -ENOSYS, "compression=estargz");
	output_refused("image source-date-epoch=1", -ENOSYS, "SOURCE_DATE_EPOCH");
	output_refused("image name=a name-canonical=true", -ENOSYS, "name-canonical=true");
	output_refused("image load=false", -ENOSYS, "store=false");
	output_refused("image context=other", -ENOSYS, "\"context\"");
	output_refused("oci buildinfo-attrs=true", -ENOSYS, "buildinfo-attrs=true");
	output_refused("local load=true", -ENOSYS, "\"load\"");
	output_refused("image annotation-layer.a=1", -ENOSYS, "annotation-layer.a");
}

static void test_invalid_values_are_refused(void **state)
{
	output_refused("image registry.insecure=maybe", -EINVAL, "expected true or false");
	output_refused("image push=maybe", -EINVAL, "expected true or false");
	output_refused("image compression-level=10", -EINVAL, "0 to 9");
	output_refused("image compression=zstd compression-level=1x", -EINVAL, "0 to 22");
	output_refused("image name=Upper", -EINVAL, "invalid tag \"Upper\"");
	output_refused("image name=sha256:abc", -EINVAL, "digest");
	output_refused("registry", -EINVAL, "tag is needed");
	output_refused("image unpack=maybe", -EINVAL, "expected true or false");
	output_refused("registry name=a:1 push-by-digest=true", -EINVAL, "has a tag");
	output_refused("image annotation=1", -EINVAL, "invalid annotation");
	output_refused("image annotation[linux/amd64=1", -EINVAL, "invalid annotation");
	output_refused("image annotation[/].a=1", -EINVAL, "invalid platform");
	output_refused("image annotation-index[linux/amd64].a=1", -EINVAL, "invalid annotation");
}

static void test_caches_are_refused_by_name(void **state)
{
	auto_target local = target_of("local"), odd = target_of("registry ref=a scope=b");
	struct err e = ERR_INIT;
	const char *ref;

	cache_refused("gha", -ENOSYS, "type \"gha\"");
	cache_refused("inline mode=max", -ENOSYS, "mode=max");
	cache_refused("inline ref=a", -ENOSYS, "\"ref\"");
	cache_refused("registry", -EINVAL, "needs the attribute ref");
	cache_refused("registry ref=A", -EINVAL, "cache export");
	cache_refused("registry ref=a mode=all", -EINVAL, "min or max");
	cache_refused("registry ref=a image-manifest=false", -ENOSYS, "image-manifest=false");
	assert_refusal(cache_import_read(&local, &ref, &e), &e, -EINVAL, "needs the attribute src");
	assert_refusal(cache_import_read(&odd, &ref, &e), &e, -ENOSYS, "\"scope\"");
}

static void test_unsupported_cache_options_become_warnings(void **state)
{
	static const char *const given[] = {
		"gha token=a", "inline mode=max",
		"registry ref=a image-manifest=false compression=estargz scope=b mode=max",
		"local dest=x"};
	struct build_exports exports = {0};
	struct build_targets *caches = &exports.cache_to;
	CLEANUP(strs_done) struct strs warnings = {0};
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(given); i++)
		*LIST_ADD(&caches->list) = target_of(given[i]);
	relax_caches(caches, RELAX_EXPORTS, &warnings);
	assert_ok(export_check(&exports, &e), &e);
	assert_int_equal(warnings.n, 5);
	assert_int_equal(caches->list.n, 3);
	assert_string_equal(strmap_get(&caches->list.v[1].attrs, "mode"), "max");
	*LIST_ADD(&caches->list) = target_of("local ref=a");
	relax_caches(caches, RELAX_EXPORTS, &warnings);
	assert_refusal(export_check(&exports, &e), &e, -EINVAL, "needs the attribute dest");
	table_done(&build_targets_table, caches);
}

static void test_names_are_limited(void **state)
{
	auto_buf text = BUF_INIT(1u << 20);

	(void)buf_adds(&text, "image name=");
	for (int i = 0; i <= LIMIT_BUILD_NAMES; i++)
		(void)buf_addf(&text, "a:%d,", i);
	output_refused(buf_text(&text), -E2BIG, "at most 256 names");
}

static void test_outputs_and_caches_are_limited(void **state)
{
	struct build_request request = {0};
	struct build_exports exports = {0};
	struct remote_cache *cache;
	struct err e = ERR_INIT;

	for (int i = 0; i < LIMIT_BUILD_OUTPUTS; i++)
		*LIST_ADD(&exports.outputs.list) = target_of("tar");
	assert_ok(export_check(&exports, &e), &e);
	*LIST_ADD(&exports.outputs.list) = target_of("tar");
	assert_refusal(export_check(&exports, &e), &e, -E2BIG, "at most 64 outputs");
	request.cache_from = exports.outputs;
	assert_refusal(remote_cache_open(&(struct build_job){.request = &request}, &cache, &e), &e,
		       -E2BIG, "at most 64 caches");
	table_done(&build_targets_table, &exports.outputs);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_what_clients_send_is_accepted),
		TEST(test_a_push_by_digest_can_be_turned_off),
		TEST(test_a_cache_is_imported_with_the_attributes_of_its_export),
		TEST(test_annotations_have_a_level_and_a_platform),
		TEST(test_outputs_are_refused_by_name),
		TEST(test_invalid_values_are_refused),
		TEST(test_caches_are_refused_by_name),
		TEST(test_unsupported_cache_options_become_warnings),
		TEST(test_names_are_limited),
		TEST(test_outputs_and_caches_are_limited),
	};

	return RUN_TESTS(tests);
}
