/*
 * The secondary index from strings to objects.
 */
#include "unit/test.h"

#include "base/multimap.h"

static size_t count(const struct multimap *m, const char *key)
{
	size_t n = 0;

	MULTIMAP_EACH (link, m, key)
		n++;
	return n;
}

static void a_key_lasts_until_its_last_object_is_removed(void **state)
{
	struct multimap m = {0};
	struct multimap_links a = {0}, b = {0};

	multimap_add(&m, "shared", &a, &a);
	multimap_add(&m, "own", &a, &a);
	multimap_add(&m, "shared", &b, &b);
	assert_int_equal(count(&m, "shared"), 2);
	assert_ptr_equal(multimap_first(&m, "shared"), &a);
	assert_string_equal(multimap_key_next(&m, "shared"), "own");

	multimap_remove(&a);
	multimap_remove(&a);
	assert_null(multimap_find(&m, "own"));
	assert_ptr_equal(multimap_first(&m, "shared"), &b);
	assert_string_equal(multimap_key_next(&m, NULL), "shared");
	assert_null(multimap_key_next(&m, "shared"));

	multimap_remove(&b);
	assert_null(m.keys);
}

static void an_object_that_repeats_a_key_is_listed_once(void **state)
{
	struct multimap m = {0}, other = {0};
	struct multimap_links a = {0};

	multimap_add(&m, "key", &a, &a);
	multimap_add(&other, "key", &a, &a);
	multimap_add(&m, "key", &a, &a);
	assert_int_equal(count(&m, "key"), 1);
	multimap_remove(&a);
	assert_null(m.keys);
	assert_null(other.keys);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_key_lasts_until_its_last_object_is_removed),
		TEST(an_object_that_repeats_a_key_is_listed_once),
	};

	return RUN_TESTS(tests);
}
