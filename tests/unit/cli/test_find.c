/*
 * Tests of cli/program/find.h: command lookup, aliases and suggestions for typos.
 */
#include "unit/test.h"

#include "base/mem.h"
#include "cli/program/find.h"

static void a_command_has_several_names(void **state)
{
	static const char *const words[][3] = {{"container", "ls", "-a"}, {"ps", "-a", NULL}};
	size_t used;

	(void)state;
	assert_ptr_equal(command_of_words(3, (char **)(uintptr_t)words[0], &used),
			 command_find("ps"));
	assert_int_equal(used, 2);
	assert_ptr_equal(command_of_words(2, (char **)(uintptr_t)words[1], &used),
			 command_find("ps"));
	assert_int_equal(used, 1);
	assert_null(command_find("container"));
	assert_true(command_is_group("container") && command_is_group("system"));
	assert_false(command_is_group("ps") || command_is_group("") || command_is_group("cont"));
	assert_int_equal(strncmp(command_in_group(command_find("ps"), "container"), "ls,", 3), 0);
	assert_null(command_in_group(command_find("images"), "container"));
}

static void what_was_meant_is_guessed(void **state)
{
	static const struct {
		const char *typed, *meant;
	} cases[] = {
		{"pss", "ps"},
		{"imges", "images"},
		{"contaner", "container"},
		{"serivce", "service"},
		{"service creat", "service create"},
		{"stpo", "stop"},
		{"x", NULL},
		{"something", NULL},
		{"image lss", "image ls"},
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_free char *near = command_near(cases[i].typed);

		if (cases[i].meant)
			assert_string_equal(near, cases[i].meant);
		else
			assert_null(near);
	}
}

/* Command names, flag names and flag letters must be unique, or one would shadow another. */
static void names_and_letters_are_unique(void **state)
{
	(void)state;
	for (const struct command *c = command_next(NULL); c; c = command_next(c)) {
		assert_ptr_equal(command_find(c->path), c);
		assert_null(command_instead(c->path));
		for (size_t i = 0; i < c->n_flags; i++)
			for (size_t k = 0; k < i; k++) {
				const struct flag *a = &c->flags[i], *b = &c->flags[k];

				if (strcmp(a->name, b->name) == 0 ||
				    (a->letter && a->letter == b->letter))
					fail_msg("%s: --%s and --%s", c->path, a->name, b->name);
			}
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(a_command_has_several_names),
					   TEST(what_was_meant_is_guessed),
					   TEST(names_and_letters_are_unique)};

	return RUN_TESTS(tests);
}
