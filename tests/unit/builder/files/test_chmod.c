/*
 * Tests of builder/files/chmod.h.
 */
#include "builder/files/chmod.h"

#include <sys/stat.h>

#include "base/mem.h"
#include "unit/test.h"

static void test_modes(void **state)
{
	static const struct {
		const char *text;
		mode_t before, after;
	} cases[] = {
		{"755", S_IFREG | 04600, S_IFREG | 0755},
		{"0004750", 0, 04750},
		{"0", 0777, 0},
		{"+x", 0644, 0755},
		{"a-w", 0666, 0444},
		{"u=rwX,go=rX", S_IFREG | 0600, S_IFREG | 0644},
		{"u=rwX,go=rX", S_IFREG | 0700, S_IFREG | 0755},
		{"u=rwX,go=rX", S_IFDIR | 0600, S_IFDIR | 0755},
		{"a-X", 0755, 0644},
		{"g=u", 0740, 0770},
		{"go-u", 0677, 0611},
		{"u+s,g+s,+t", 0755, 07755},
		{"o+st", 0755, 0755},
		{"u-w+x", 0644, 0544},
		{"go=", 06777, 04700},
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		mode_t mode = cases[i].before;

		if (!chmod_apply(cases[i].text, &mode) || mode != cases[i].after)
			fail_msg("%s gives %o", cases[i].text, mode);
	}
}

static void test_invalid_modes(void **state)
{
	static const char *const texts[] = {
		"",    "8",   "10000", "u",  "u+x,",
		"rwx", "u+z", "0o755", " 7", "77777777777777777777777777"};

	(void)state;
	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		if (chmod_apply(texts[i], &(mode_t){0}))
			fail_msg("\"%s\" is accepted", texts[i]);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {TEST(test_modes), TEST(test_invalid_modes)};

	return RUN_TESTS(tests);
}
