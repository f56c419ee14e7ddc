/*
 * Tests of parsing a node's availability.
 */
#include "unit/test.h"

#include <errno.h>

#include "base/mem.h"
#include "model/swarm/node.h"

static void test_availability(void **state)
{
	static const struct {
		const char *text;
		enum node_availability is;
	} good[] = {
		{NULL, AVAILABILITY_ACTIVE},     {"", AVAILABILITY_ACTIVE},
		{"active", AVAILABILITY_ACTIVE}, {"pause", AVAILABILITY_PAUSE},
		{"drain", AVAILABILITY_DRAIN},
	};
	enum node_availability found;
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(good); i++) {
		assert_ok(node_availability_parse(good[i].text, &found, &e), &e);
		assert_int_equal(found, good[i].is);
	}
	assert_int_equal(node_availability_parse("Drain", &found, &e), -EINVAL);
	assert_string_equal(e.msg, "invalid availability \"Drain\": use active, pause or drain");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_availability),
	};

	return RUN_TESTS(tests);
}
