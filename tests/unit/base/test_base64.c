/*
 * Tests of base64: the RFC 4648 test vectors, both alphabets and invalid input.
 */
#include "base/text/base64.h"

#include "base/mem.h"
#include "unit/test.h"

static void examples(void **state)
{
	static const char *const all[][2] = {
		{"", ""},
		{"f", "Zg=="},
		{"fo", "Zm8="},
		{"foo", "Zm9v"},
		{"foob", "Zm9vYg=="},
		{"fooba", "Zm9vYmE="},
		{"foobar", "Zm9vYmFy"},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		auto_free char *coded = base64_encode(all[i][0], strlen(all[i][0]));
		size_t n = 99;
		auto_free char *plain = base64_decode(all[i][1], &n);

		assert_string_equal(coded, all[i][1]);
		assert_string_equal(plain, all[i][0]);
		assert_int_equal(n, strlen(all[i][0]));
	}
}

static void either_alphabet(void **state)
{
	static const char *const same[] = {"-_-_", "+/+/"};
	auto_free char *coded = base64_url_encode("\xfb\xff\xbf", 3);
	size_t n;

	assert_string_equal(coded, "-_-_");
	for (size_t i = 0; i < ARRAY_LEN(same); i++) {
		auto_free char *plain = base64_decode(same[i], &n);

		assert_int_equal(n, 3);
		assert_memory_equal(plain, "\xfb\xff\xbf", 3);
	}
}

static void what_is_none(void **state)
{
	static const char *const all[] = {"Z",      "Zm9vY", "Zm 9",   " Zm9",
					  "Zm9v\n", "{}{}",  "Zm9\x01"};
	size_t n;

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		assert_null(base64_decode(all[i], &n));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(examples),
		TEST(either_alphabet),
		TEST(what_is_none),
	};

	return RUN_TESTS(tests);
}
