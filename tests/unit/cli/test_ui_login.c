/*
 * Tests that the login codes of `shoal ui` expire. tests/cluster/test_ui.py has its other guards.
 */
#include <string.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/monitoring.h"
#include "base/mem.h"
#include "cli/ui/ui_server.h"
#include "unit/test.h"

static struct ui_server server = {.port = 1, .key = "key", .lock = PTHREAD_MUTEX_INITIALIZER};

static bool login_succeeds(int64_t age_ms)
{
	auto_free char *link = ui_server_link(&server, (int64_t)clock_mono_ms() - age_ms, false);
	auto_free char *request = xasprintf("POST /ui/login HTTP/1.1\r\nHost: localhost:1\r\n"
					    "Authorization: Bearer %s\r\n\r\n",
					    strchr(link, '=') + 1);
	auto_buf response = BUF_INIT(LIMIT_UI_HEAD);
	int pair[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair), 0);
	assert_int_equal(file_write_fd(pair[0], request, strlen(request)), 0);
	ui_server_accept(&server, pair[1]);
	assert_int_equal(file_read_fd(pair[0], &response), 0);
	close(pair[0]);
	return strstr(buf_text(&response), "{\"Key\":\"key\"}") != NULL;
}

static void a_code_expires(void **state)
{
	assert_true(login_succeeds(LIMIT_UI_LOGIN_MS / 2));
	assert_false(login_succeeds(LIMIT_UI_LOGIN_MS));
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(a_code_expires)};

	return RUN_TESTS(tests);
}
