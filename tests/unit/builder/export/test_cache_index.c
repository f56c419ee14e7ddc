/*
 * Tests of reading the untrusted index of a remote cache, in builder/export/cache_index.h.
 */
#include "base/limits/build/export.h"
#include "base/limits/image.h"
#include "builder/export/cache_index.h"
#include "unit/test.h"

#define DIFF "\"diff\":\"sha256:1111111111111111111111111111111111111111111111111111111111111111\""
#define N_BLOBS 2

static int index_read(const char *text)
{
	struct cache_index index = {0};
	struct err e = ERR_INIT;
	int rc = cache_index_read(text, N_BLOBS, &index, &e);

	table_done(&cache_index_table, &index);
	return rc;
}

/* Reads an index whose members are as long as an export makes them. */
static int index_read_sized(int n_layers, bool stacked, int n_records)
{
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);

	(void)buf_adds(&text, "{\"layers\":[");
	for (int i = 0; i < n_layers; i++)
		(void)buf_addf(&text, "%s{" DIFF ",\"parent\":%4d,\"blob\":   1}", i ? "," : "",
			       stacked ? i : 0);
	(void)buf_adds(&text, "],\"records\":{");
	for (int i = 0; i < n_records; i++)
		(void)buf_addf(&text,
			       "%s\"sha256:%064d\":{\"layer\":   0,"
			       "\"created\":\"2026-01-01T00:00:00.123456789Z\"}",
			       i ? "," : "", i);
	assert_int_equal(buf_adds(&text, "}}"), 0);
	return index_read(buf_text(&text));
}

static void test_references_must_lead_to_earlier_layers_and_existing_blobs(void **state)
{
	static const char *const invalid[] = {
		"",
		"[]",
		"{\"layers\":[{}]}",
		"{\"layers\":[null]}",
		"{\"layers\":[{\"diff\":\"../x\"}]}",
		"{\"layers\":[{" DIFF ",\"parent\":1}]}",
		"{\"layers\":[{" DIFF ",\"parent\":2},{" DIFF "}]}",
		"{\"layers\":[{" DIFF ",\"blob\":2}]}",
		"{\"layers\":[{" DIFF ",\"blob\":-1}]}",
		"{\"layers\":[{" DIFF "}],\"records\":{\"k\":{\"layer\":2}}}",
		"{\"records\":{\"k\":{\"created\":\"1960-01-01T00:00:00Z\"}}}",
	};

	assert_int_equal(index_read("{}"), 0);
	assert_int_equal(index_read("{\"layers\":[{" DIFF "},{" DIFF ",\"parent\":1,\"blob\":1}],"
				    "\"records\":{\"k\":{\"layer\":2},\"empty\":{}}}"),
			 0);
	for (size_t i = 0; i < ARRAY_LEN(invalid); i++)
		if (index_read(invalid[i]) != -EINVAL)
			fail_msg("accepted %s", invalid[i]);
}

static void test_an_index_is_limited(void **state)
{
	assert_int_equal(
		index_read_sized(LIMIT_REMOTE_CACHE_LAYERS, false, LIMIT_REMOTE_CACHE_RECORDS), 0);
	assert_int_equal(index_read_sized(LIMIT_REMOTE_CACHE_LAYERS + 1, false, 0), -EMSGSIZE);
	assert_int_equal(index_read_sized(0, false, LIMIT_REMOTE_CACHE_RECORDS + 1), -EMSGSIZE);
	assert_int_equal(index_read_sized(LIMIT_IMAGE_LAYERS, true, 0), 0);
	assert_int_equal(index_read_sized(LIMIT_IMAGE_LAYERS + 1, true, 0), -EMSGSIZE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_references_must_lead_to_earlier_layers_and_existing_blobs),
		TEST(test_an_index_is_limited),
	};

	return RUN_TESTS(tests);
}
