/*
 * Tests of files of variables, of unset variables, and of sources that release 0.4.0 stored.
 *
 * The expected values were recorded with `docker compose config` 2.26 and 5.5, and with release
 * 0.4.0. tests/host/test_env_file_peer.py compares generated lines with Compose itself.
 */
#include "unit/model/compose_rig.h"

#include "base/limits/compose.h"
#include "base/str.h"
#include "model/compose/env_file.h"
#include "model/compose/reading.h"

/* Returns the value of A, "(unset)", or the error. S is set to "set". The caller frees it. */
static char *value_of(const char *text, enum compose_syntax syntax)
{
	CLEANUP(compose_assignments_done) struct compose_assignments all = {0};
	CLEANUP(strmap_done) struct strmap vars = {0}, got = {0};
	struct err e = ERR_INIT;

	strmap_set(&vars, "S", "set");
	if (compose_env_split("f", text, syntax, &all, &e) < 0 ||
	    compose_env_evaluate("f", &all, &vars, &got, &e) < 0)
		return xstrdup(e.msg);
	return xstrdup(strmap_get(&got, "A") ? strmap_get(&got, "A") : "(unset)");
}

static void a_line_has_the_value_that_compose_gives(void **state)
{
	/* The file, Compose's value, and that of release 0.4.0 if it differs. */
	static const char *const rows[][3] = {
		{"A=x", "x"},
		{" export\tA = x y \r\n", "x y", "f:1: expected NAME=value, with any quote closed"},
		{"export A=x # c\n", "x"},
		{"A: x", "x", "f:1: expected NAME=value, with any quote closed"},
		{"A=#Xk7", "#Xk7", ""},
		{"A=a#b", "a#b"},
		{"A=a\"b\" 'c'\\n", "a\"b\" 'c'\\n"},
		{"A=\"\\$2y\\$10\\$abc\"", "$2y$10$abc", "\\$2y\\$10\\"},
		{"A=\"OFFICE\\service\\\\x\"", "OFFICE\\service\\x", "OFFICEservice\\x"},
		{"A=\"\\a\\b\\f\\n\\r\\t\\v\\\"\"", "\a\b\f\n\r\t\v\"", "abf\n\r\tv\""},
		{"A=\"\\0101\\0351\\x41\"", "A\xc3\xa9\\x41", "01010351x41"},
		{"A='Ann\\'s $S \\\\n'", "Ann's $S \\\\n", "Ann\\"},
		{"A='x'# c", "x"},
		{"A=\"1\r\n2\" # c\r\nB=3", "1\r\n2"},
		{"A=a\rb\n", "a\rb"},
		{"A=$$S $S ${S}s $ $1", "$S set sets $ $1"},
		{"A=${S:-{\"a\":1}}", "set", "set}"},
		{"A=${U:-{\"a\":1}}", "{\"a\":1}"},
		{"A=${U:-{}}", "{}"},
		{"B=1\nB=2\nA=$B", "2"},
		{"S=mine\nA=$S", "set"},
		{"\xc2\xa0"
		 "A=x\xc2\xa0",
		 "x", "(unset)"},
		{"1.b-c[0]=1\n\xc3\xa9=2\nA=3", "3"},
		{"A\n", "(unset)"},
		/* Compose refuses the byte order mark of a joined file. */
		{"B=1\n\xef\xbb\xbf"
		 "A=x",
		 "x", "(unset)"},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *current = value_of(rows[i][0], COMPOSE_SYNTAX_CURRENT);
		auto_free char *earlier = value_of(rows[i][0], COMPOSE_SYNTAX_EARLIER);

		assert_string_equal(current, rows[i][1]);
		assert_string_equal(earlier, rows[i][2] ? rows[i][2] : rows[i][1]);
	}
}

static void an_unread_character_is_an_error_with_its_line(void **state)
{
	/* The file, the start of the error, and the value of release 0.4.0. */
	static const char *const rows[][3] = {
		{"A='it'\\''s-secret'", "f:1: text follows the closing quote", "it"},
		{"B=1\nC='\n'\nA=\"{\"secret\":1}\"", "f:4: text follows the closing quote", "{"},
		{"A=\"x\" B=\"secret\"", "f:1: text follows the closing quote", "x"},
		{"\nA=\"x\nB=\"secret\"", "f:2: the quote in the value of A ends in line 3",
		 "x\nB="},
		{"A= #secret", "f:1: the # may begin a comment", ""},
		{"A=x\t#secret", "f:1: the # may begin a comment", "x"},
		{"A=\"\nC:\\0secret\"", "f:2: the value of A has \\0", "\nC:0secret"},
		{"A=1\n[default]=\n{\"secret\":1}", "f:3: expected NAME=value", "1"},
		{"A=1\rB=secret\r", "f:1: the lines end with CR alone", "1"},
		{"A=1\n# c\rB=secret\n", "f:2: the comment ends with CR alone", "1"},
		{"B=1 # c\r\n\r\nA='secret\n\n", "f:3: unterminated quote", NULL},
		{"B=1\n=secret", "f:2: expected NAME=value", NULL},
		{"B C=secret", "f:1: expected NAME=value", NULL},
		{"B=1\nB=2\nA=${U secret\nB=3\n", "f:3: invalid interpolation", NULL},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *error = value_of(rows[i][0], COMPOSE_SYNTAX_CURRENT);
		auto_free char *earlier = value_of(rows[i][0], COMPOSE_SYNTAX_EARLIER);

		if (!str_has_prefix(error, rows[i][1]) || strstr(error, "secret"))
			fail_msg("%s gives: %s", rows[i][0], error);
		if (rows[i][2])
			assert_string_equal(earlier, rows[i][2]);
		else
			assert_true(str_has_prefix(earlier, "f:"));
	}
}

static void every_unset_variable_is_a_problem_once(void **state)
{
	static const struct memory_file files[] = {
		{"c.yml",
		 "services:\n  a:\n    image: i\n    env_file: [one, two]\n"
		 "    environment: {A: $IN_YAML, B: $IN_YAML, C: '${MAY:-}${MAY:+x}$EMPTY'}\n"
		 "    ports: ['${ADDRESS}:80:80']\n"},
		{"/dir/.env", "# c\nPASSWORD=Xk7$secretpart$more\n"},
		{"/dir/one", "FIRST=1\nBARE\n"},
		{"/dir/two", "X=$FIRST\nY=\"${IN_FILE}\"\n"},
		{NULL, NULL}};
	static const char *const expected[] = {
		("/dir/.env:2:1: the value of PASSWORD uses a variable that is not set; put a "
		 "value with a literal $ in single quotes"),
		"c.yml:5:22: the variable IN_YAML is not set; set it, or write ${IN_YAML:-}",
		"c.yml:6:13: the variable ADDRESS is not set",
		"/dir/two:2:1: the value of Y uses a variable that is not set"};
	struct made m;

	make(&m, files, NULL);
	assert_int_equal(m.p.problems.n, ARRAY_LEN(expected));
	for (size_t i = 0; i < ARRAY_LEN(expected); i++)
		if (!str_has_prefix(m.p.problems.v[i], expected[i]))
			fail_msg("%s", m.p.problems.v[i]);
	unmake(&m);
}

/* Reads a stored source again, replaces it by the one that this stores, and returns the reading. */
static void redeploy(struct buf *stored, struct compose_reading *ret)
{
	CLEANUP(compose_source_done) struct compose_source source = {0};
	auto_buf json = BUF_INIT(LIMIT_READER_OUTPUT);
	struct err e = ERR_INIT;

	assert_ok(compose_source_load(&(struct bytes){(uint8_t *)stored->p, stored->len}, &source,
				      &e),
		  &e);
	assert_int_equal(compose_reading_write("st", &source, &json), 0);
	assert_ok(json_read(&compose_reading_table, json.p, json.len, ret, &e), &e);
	assert_int_equal(ret->errors.n, 0);
	buf_reset(stored);
	assert_int_equal(compose_source_store(&ret->source, stored), 0);
}

static void a_stored_source_keeps_the_meaning_that_it_was_deployed_with(void **state)
{
	/* The start of the stored JSON, .env, the YAML's value, the task's, and whether it warns.
	 */
	static const struct {
		const char *start, *env, *yaml, *value;
		bool differs;
	} rows[] = {
		{"", "V=#x", "$V", "A=", true},
		{"", "V='it'\\\\''s'", "$V", "A=it", true},
		{"", "V=a$U", "$V", "A=a", true},
		{"", "V=x", "$V$U", "A=x", true},
		{"", "V=x", "${V:-{a}}", "A=x}", true},
		{"", "W=x\\nV=${W:-{a}}", "$V", "A=x}", true},
		{"", "W=x\\nV=\\\"${U:-${W}}\\\" # c", "$V", "A=x", false},
		{"\"Syntax\":2,", "V=#x", "$V", "A=#x", false},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_buf stored = BUF_INIT(LIMIT_READER_INPUT);

		(void)buf_addf(&stored,
			       "{%s\"Files\":{\".env\":\"%s\",\"compose.yaml\":\"services: {a: "
			       "{image: i, environment: {A: '%s'}}}\"}}",
			       rows[i].start, rows[i].env, rows[i].yaml);
		for (int round = 0; round < 2; round++) {
			CLEANUP(compose_reading_done) struct compose_reading r = {0};

			redeploy(&stored, &r);
			assert_string_equal(r.services.v[0].task.container->env.v[0],
					    rows[i].value);
			assert_int_equal(r.source.earlier_syntax, rows[i].differs);
			assert_int_equal(r.warnings.n, r.source.earlier_syntax);
		}
	}
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		TEST(a_line_has_the_value_that_compose_gives),
		TEST(an_unread_character_is_an_error_with_its_line),
		TEST(every_unset_variable_is_a_problem_once),
		TEST(a_stored_source_keeps_the_meaning_that_it_was_deployed_with),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
