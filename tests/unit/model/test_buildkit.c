/*
 * Compares BuildKit's messages with their encoding in the Protocol Buffers specification.
 */
#include "unit/test.h"

#include "model/buildkit/control.h"
#include "model/buildkit/frontend.h"
#include "model/buildkit/gateway.h"

#define BYTES(text) text, sizeof(text) - 1

/* Checks that `object` is encoded as `p`, and decoded from it. */
static void assert_encoding(const struct table *t, const void *object, const char *p, size_t n)
{
	auto_buf encoded = BUF_INIT(1000);
	void *decoded = xcalloc(1, t->size);
	struct err e = ERR_INIT;

	assert_int_equal(tlv_write(t, object, &encoded), 0);
	assert_int_equal(encoded.len, n);
	assert_memory_equal(encoded.p, p, n);
	assert_ok(tlv_read(t, p, n, decoded, &e), &e);
	assert_true(table_equal(t, object, decoded));
	table_free(t, decoded);
}

static void signed_numbers_are_not_zigzag_encoded(void **state)
{
	assert_encoding(&bk_position_table, &(struct bk_position){150}, BYTES("\x08\x96\x01"));
	assert_encoding(&bk_position_table, &(struct bk_position){-2},
			BYTES("\x08\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01"));
}

static void a_zero_time_is_absent(void **state)
{
	const struct bk_vertex vertex = {.started = bk_time_from_ns(3000000005),
					 .completed = bk_time_from_ns(0)};

	assert_encoding(&bk_vertex_table, &vertex, BYTES("\x2a\x04\x08\x03\x10\x05"));
	assert_int_equal(bk_time_to_ns(vertex.started), 3000000005);
	assert_int_equal(bk_time_to_ns((struct bk_time){INT64_MAX, 0}), 0);
}

/* Encoders may write entries in any order, and omit an empty value. */
static void maps_of_other_encoders_are_read(void **state)
{
	struct bk_target target = {0};
	struct err e = ERR_INIT;

	assert_ok(tlv_read(&bk_target_table,
			   BYTES("\x12\x06\x12\x01v\x0a\x01z"
				 "\x12\x03\x0a\x01k"),
			   &target, &e),
		  &e);
	assert_string_equal(strmap_get(&target.attrs, "z"), "v");
	assert_string_equal(strmap_get(&target.attrs, "k"), "");
	table_done(&bk_target_table, &target);
}

static void only_the_dockerfile_frontend_is_accepted(void **state)
{
	static const char *const accepted[] = {"docker/dockerfile",
					       "docker/dockerfile:1",
					       "docker.io/docker/dockerfile:1.7-labs",
					       "docker/dockerfile-upstream:master",
					       "mirror:5000/hub/docker/dockerfile@sha256:12",
					       "docker/dockerfile:1 --flag a/b"};
	static const char *const refused[] = {"", "dockerfile", "mydocker/dockerfile:1",
					      "docker/dockerfile/x", "r2d4/mocker:latest"};

	for (size_t i = 0; i < ARRAY_LEN(accepted); i++)
		assert_int_equal(bk_frontend_check(accepted[i], NULL), 0);
	for (size_t i = 0; i < ARRAY_LEN(refused); i++)
		assert_int_equal(bk_frontend_check(refused[i], NULL), -ENOSYS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(signed_numbers_are_not_zigzag_encoded),
		TEST(a_zero_time_is_absent),
		TEST(maps_of_other_encoders_are_read),
		TEST(only_the_dockerfile_frontend_is_accepted),
	};

	return RUN_TESTS(tests);
}
