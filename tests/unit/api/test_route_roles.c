/*
 * Tests that every route declares who may call it. tests/host/test_route_roles.py checks the
 * declarations themselves against a real daemon.
 */
#include "unit/test.h"

#include "api/router.h"

static void every_route_declares_its_role(void **state)
{
	for (const struct api_route_name *r = api_all_routes; r->method; r++)
		if (r->access == API_UNDECLARED)
			fail_msg("%s %s declares no role in api/routes.c", r->method, r->pattern);
}

/* ContainerWait is a POST that changes nothing. */
static void readers_have_only_safe_methods(void **state)
{
	for (const struct api_route_name *r = api_all_routes; r->method; r++) {
		bool safe =
			strcmp(r->method, "GET") == 0 || strcmp(r->method, "HEAD") == 0 ||
			strcmp(r->name, "ContainerWait") == 0 ||
			strcmp(r->name, "OIDCLogout") == 0; /* it revokes the caller's own token */

		if (!safe && (r->access == API_READ || r->access == API_READ_HOST))
			fail_msg("%s %s is open to the role read", r->method, r->pattern);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(every_route_declares_its_role),
		TEST(readers_have_only_safe_methods),
	};

	return RUN_TESTS(tests);
}
