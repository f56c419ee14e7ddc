/*
 * Changing one route costs the same among 1,000 routes as among 10.
 */
#include <string.h>

#include "agent/proxy/config/config.h"
#include "growth/work.h"

static int discard(void *arg, const char *name, const void *data, size_t len, struct err *e)
{
	return 0;
}

static void service_set(struct proxy_config *c, size_t number, uint16_t version)
{
	struct engine_backend task = {.port = version, .serving = true, .weight = 1};
	auto_free char *host = xasprintf("%04zu.test", number);
	auto_route route = {.id = xstrdup(host), .path = xasprintf("/v%u", version)};

	strs_add(&route.hosts, host);
	strs_add(&route.allow, "10.0.0.0/8");
	proxy_config_update(c, &(struct proxy_update){.routes = {&route, 1}});
	proxy_config_servers(c, route.id, &(struct engine_backends){.v = &task, .n = 1});
}

static struct work change_among(size_t n)
{
	const struct proxy_layout layout = {
		.global = "", .http_bind = "", .https_bind = "", .socket_dir = ""};
	struct proxy_config *c = proxy_config_new();
	const char *command;
	struct work work;

	for (size_t i = 0; i < n; i++)
		service_set(c, i, 1);
	assert_int_equal(proxy_config_render(c, &layout, discard, NULL, NULL), 0);
	work_begin();
	service_set(c, 5, 2);
	while (proxy_config_next(c, &command) == PROXY_STEP_COMMAND)
		(void)proxy_config_reply(
			c, strstr(command, "add server") ? "New server registered." : "", NULL);
	work = work_end();
	assert_int_equal(proxy_config_next(c, &command), PROXY_STEP_IDLE);
	proxy_config_free(c);
	return work;
}

static void a_change_does_not_depend_on_other_routes(void **state)
{
	assert_work_constant(change_among(10), change_among(1000));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {TEST(a_change_does_not_depend_on_other_routes)};

	work_run_counted(argv);
	return RUN_TESTS(tests);
}
