/*
 * The plain progress display of builds: the order of parallel steps, escaping and limits.
 */
#include "unit/test.h"

#include "base/limits/build/client.h"
#include "cli/build/display.h"

static struct {
	struct display *display;
	FILE *out;
	char *text;
	size_t n;
} rig;

static int setup(void **state)
{
	rig.out = open_memstream(&rig.text, &rig.n);
	rig.display = display_new(rig.out, DISPLAY_PLAIN);
	return 0;
}

static const char *finish(void)
{
	display_finish(rig.display);
	assert_int_equal(fclose(rig.out), 0);
	return rig.text;
}

static int teardown(void **state)
{
	free(rig.text);
	return 0;
}

static void update(struct bk_status *status)
{
	display_update(rig.display, NULL, status);
	table_done(&bk_status_table, status);
}

/* Reports a step that started in second 1, and that completed in `completed` unless that is 0. */
static void step(const char *name, int64_t completed, const char *error)
{
	struct bk_status status = {0};

	*LIST_ADD(&status.vertices) = (struct bk_vertex){.digest = xstrdup(name),
							 .name = xstrdup(name),
							 .started.seconds = 1,
							 .completed.seconds = completed,
							 .error = xstrdup(error)};
	update(&status);
}

static void output(const char *name, const char *p, size_t n)
{
	struct bk_status status = {0};

	*LIST_ADD(&status.logs) = (struct bk_vertex_log){
		.vertex = xstrdup(name), .timestamp.seconds = 2, .data = {xmemdup(p, n), n}};
	update(&status);
}
#define OUTPUT(name, text) output(name, text, sizeof(text) - 1)

static void test_a_finished_step_interrupts_the_one_that_is_shown(void **state)
{
	step("a", 0, NULL);
	OUTPUT("a", "first\nsec");
	step("b", 3, NULL);
	OUTPUT("a", "ond\r\n");
	OUTPUT("unknown", "dropped\n");
	step("a", 4, "failed");
	step("c", 2, "rpc: context canceled");
	assert_string_equal(finish(),
			    "#1 a\n#1 1.000 first\n#1 ...\n\n#2 b\n#2 DONE 2.0s\n\n"
			    "#1 a\n#1 1.000 second\n#1 ERROR: failed\n\n#3 c\n#3 CANCELED\n"
			    "------\n > a:\n1.000 first\n1.000 second\n------\n");
}

static void test_text_cannot_control_the_terminal(void **state)
{
	const char *name = "a\033[2J\n";

	step(name, 0, NULL);
	OUTPUT(name, "\033[1;3");
	OUTPUT(name, "1mred\033]0;title\033\\\0 \xc2\x9b\x9b\b\xc3\xa4\033[");
	step(name, 2, "\033c");
	display_warn(rig.display, "\033c");
	assert_non_null(strstr(finish(), "#1 1.000 red \\xc2\\x9b\\x9b\\b\xc3\xa4\\x1b[\n"));
	assert_null(strchr(rig.text, '\033'));
}

static void test_limits(void **state)
{
	static char line[LIMIT_CLIENT_LOG_PENDING + 2];

	memset(line, 'x', sizeof line);
	step("shown", 0, NULL);
	step("waiting", 0, NULL);
	output("waiting", line, sizeof line);
	assert_true(rig.n > LIMIT_CLIENT_LOG_PENDING);
	assert_int_equal(strspn(strchr(rig.text, 'x'), "x"), LIMIT_CLIENT_LOG_LINE);
	for (int i = 0; i <= LIMIT_CLIENT_WARNINGS; i++) {
		auto_free char *text = xasprintf("warning %d", i);

		display_warn(rig.display, text);
	}
	assert_non_null(strstr(finish(), " 100 warnings found:\n - warning 0\n"));
}

#define RIG_TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(test_a_finished_step_interrupts_the_one_that_is_shown),
		RIG_TEST(test_text_cannot_control_the_terminal),
		RIG_TEST(test_limits),
	};

	return RUN_TESTS(tests);
}
