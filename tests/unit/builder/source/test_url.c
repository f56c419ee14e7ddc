/*
 * The URLs of downloads and git repositories.
 */
#include "unit/test.h"

#include "builder/common/url.h"
#include "builder/source/git_url.h"

static void redacts_credentials(void **state)
{
	static const char *const cases[][2] = {
		{"https://user:p@ss@host/a@b", "https://xxxxx@host/a@b"},
		{"https://token@host:8443/r.git#main:dir",
		 "https://xxxxx@host:8443/r.git#main:dir"},
		{"http://host/file?signature=secret", "http://host/file"},
		{"http://host?mail=a@b", "http://host"},
		{"ssh://git@host/r.git", "ssh://git@host/r.git"},
		{"ssh://git:secret@host/r.git", "ssh://xxxxx@host/r.git"},
		{"https://user:pa/ss@host/r.git", "https://xxxxx@host/r.git"},
		{"https://user:/p?a#ss@host/r.git#v1", "https://xxxxx@host/r.git#v1"},
		{"https://host:8443/a@b", "https://host:8443/a@b"},
		{"https://[fd00::1]/a@b", "https://[fd00::1]/a@b"},
		{"git@host:r.git#v1", "git@host:r.git#v1"},
		{"", ""},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_free char *shown = url_redact(cases[i][0]);

		assert_string_equal(shown, cases[i][1]);
	}
}

static void refuses_a_password_that_lacks_its_encoding(void **state)
{
	CLEANUP(git_url_done) struct git_url url = {0};
	struct err e = ERR_INIT;

	assert_int_equal(git_url_parse("https://user:pa/ss@host/r.git", &url, &e), -EINVAL);
	assert_non_null(strstr(e.msg, "percent-encoding"));
	assert_int_equal(url_login_check("https://user:pa%2Fss@host:8443/a@b", NULL), 0);
}

static void names_files(void **state)
{
	static const char *const cases[][2] = {
		{"http://host/a/b%20c.txt?x=/y", "b c.txt"},
		{"http://host/dir/", "dir"},
		{"http://host/a%2F..%2F..%2Fb", "b"},
		{"http://host/..", "none"},
		{"http://host", "none"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		auto_free char *name = url_filename(cases[i][0], "none");

		assert_string_equal(name, cases[i][1]);
	}
}

static void parses_git_urls(void **state)
{
	static const char *const cases[][2] = {
		{"https://host/r.git", "https://host/r.git https://host/    00"},
		{"http://a%40b:c@host:81/r.git#v1:../x/./y/",
		 "http://host:81/r.git http://host:81/ a@b:c v1 x/y 00"},
		{"https://token@host/r.git#:dir",
		 "https://host/r.git https://host/ token:  dir 00"},
		{"github.com/a/b#pull/1/head",
		 "https://github.com/a/b https://github.com/  pull/1/head  00"},
		{"git@host:a/r.git#main:.", "git@host:a/r.git   main  00"},
		{"git://host/r?tag=v1&subdir=d&keep-git-dir&submodules=0",
		 "git://host/r   refs/tags/v1 d 11"},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		CLEANUP(git_url_done) struct git_url u = {0};
		auto_free char *parts = NULL;
		struct err e = ERR_INIT;

		assert_true(git_url_is_context(cases[i][0]));
		assert_ok(git_url_parse(cases[i][0], &u, &e), &e);
		parts = xasprintf("%s %s %s %s %s %d%d", u.remote, str_or_empty(u.origin),
				  str_or_empty(u.credentials), str_or_empty(u.ref),
				  str_or_empty(u.subdir), u.keep_git_dir, u.no_submodules);
		assert_string_equal(parts, cases[i][1]);
	}
}

static void refuses_git_urls(void **state)
{
	static const char *const cases[] = {
		"file:///srv/r.git",         "/srv/r.git",
		"ext::command r.git",        "ssh://git:secret@host/r.git",
		"git://host/r#--option",     "git://host/r#a*",
		"git://host/r?unknown=1",    "git://host/r?tag=a#b",
		"git://host/r?submodules=2", "https://a%zz@host/r.git",
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		CLEANUP(git_url_done) struct git_url u = {0};

		assert_int_equal(git_url_parse(cases[i], &u, NULL), -EINVAL);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(redacts_credentials), TEST(refuses_a_password_that_lacks_its_encoding),
		TEST(names_files),         TEST(parses_git_urls),
		TEST(refuses_git_urls),
	};

	return RUN_TESTS(tests);
}
