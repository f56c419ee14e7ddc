/*
 * Tests of image name parsing and of the progress display for pulls and pushes.
 */
#include "cli/image/transfer.h"

#include <stdio.h>

#include "base/mem.h"
#include "cli/image/image_name.h"
#include "unit/test.h"

static void names(void **state)
{
	static const struct {
		const char *text, *repository, *tag, *digest, *whole, *server;
	} all[] = {
		{"busybox", "busybox", "", "", "docker.io/library/busybox", HUB_SERVER},
		{"a/b:1", "a/b", "1", "", "docker.io/a/b", HUB_SERVER},
		{"docker.io/busybox:1", "docker.io/busybox", "1", "", "docker.io/library/busybox",
		 HUB_SERVER},
		{"h:5000/b", "h:5000/b", "", "", "h:5000/b", "h:5000"},
		{"Host/b", "Host/b", "", "", "Host/b", "Host"},
		{"localhost/b:2", "localhost/b", "2", "", "localhost/b", "localhost"},
		{"h.x/a/b:1@sha256:ab", "h.x/a/b", "1", "sha256:ab", "h.x/a/b", "h.x"},
		{"", "", "", "", "docker.io/library/", HUB_SERVER},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		struct image_name n;

		image_name_read(all[i].text, &n);
		assert_string_equal(n.repository, all[i].repository);
		assert_string_equal(str_or_empty(n.tag), all[i].tag);
		assert_string_equal(str_or_empty(n.digest), all[i].digest);
		assert_string_equal(n.whole, all[i].whole);
		assert_string_equal(n.server, all[i].server);
		image_name_done(&n);
	}
}

static const char told[] =
	"{\"status\":\"Pulling from x\",\"id\":\"1\"}\r\n"
	"{\"status\":\"Pulling fs layer\",\"progressDetail\":{},\"id\":\"aa\"}\r\n"
	"{\"status\":\"Pulling fs layer\",\"progressDetail\":{},\"id\":\"bb\"}\r\n"
	"{\"status\":\"Downloading\",\"progressDetail\":{\"current\":500,\"total\":2000},"
	"\"progress\":\"[=>] 500B/2kB\",\"id\":\"aa\"}\r\n"
	"{\"status\":\"Pull complete\",\"progressDetail\":{},\"id\":\"bb\"}\r\n"
	"{\"status\":\"Digest: sha256:\\u001b[2Jdd\"}\r\n";

/* Feeds `text` in pieces of `step` bytes and returns the output. The caller frees it. */
static char *shown(const char *text, unsigned columns, size_t step, struct err *e)
{
	char *ret = NULL;
	size_t n = 0, len = strlen(text);
	FILE *out = open_memstream(&ret, &n);
	struct transfer t;

	transfer_init(&t, out, e);
	t.columns = columns;
	for (size_t at = 0; at < len; at += step)
		assert_int_equal(transfer_take(text + at, MIN_OF(step, len - at), &t), 0);
	transfer_done(&t);
	(void)fclose(out);
	return ret;
}

static void lines_where_there_is_no_terminal(void **state)
{
	for (size_t step = 1; step < 200; step += 33) {
		struct err e = ERR_INIT;
		auto_free char *text = shown(told, 0, step, &e);

		assert_string_equal(text, "1: Pulling from x\n"
					  "aa: Pulling fs layer\n"
					  "bb: Pulling fs layer\n"
					  "bb: Pull complete\n"
					  "Digest: sha256:\\x1b[2Jdd\n");
	}
}

static void a_line_a_layer_on_a_terminal(void **state)
{
	struct err e = ERR_INIT;
	auto_free char *narrow = shown(told, 80, 1000, &e), *wide = shown(told, 120, 1000, &e);

	assert_string_equal(narrow, "1: Pulling from x\n"
				    "\n\033[1A\r\033[Kaa: Pulling fs layer\033[1B\r"
				    "\n\033[1A\r\033[Kbb: Pulling fs layer\033[1B\r"
				    "\033[2A\r\033[Kaa: Downloading     500B/2kB\033[2B\r"
				    "\033[1A\r\033[Kbb: Pull complete\033[1B\r"
				    "Digest: sha256:\\x1b[2Jdd\n");
	assert_non_null(strstr(wide, "aa: Downloading [=>] 500B/2kB"));
}

static void a_failure_within(void **state)
{
	struct transfer t;
	struct err e = ERR_INIT;
	static const char text[] = "{\"errorDetail\":{\"message\":\"no\"},\"error\":\"no\"}\r\n";

	transfer_init(&t, NULL, &e);
	assert_int_equal(transfer_take(text, sizeof text - 1, &t), 0);
	assert_int_equal(t.rc, -EREMOTEIO);
	assert_string_equal(e.msg, "no");
	transfer_done(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(names),
		TEST(lines_where_there_is_no_terminal),
		TEST(a_line_a_layer_on_a_terminal),
		TEST(a_failure_within),
	};

	return RUN_TESTS(tests);
}
