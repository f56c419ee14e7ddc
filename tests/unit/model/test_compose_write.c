/*
 * Tests of writing a Compose project as YAML or JSON, so that it can be read again.
 */
#include "unit/model/compose_rig.h"

#include "base/limits/compose.h"
#include "model/compose/present.h"

static void what_was_read_is_written_and_read_again(void **state)
{
	static const char text[] =
		"a: {b: ['1', two, \"x: y\", null, ~], c: {}}\nd: |\n  l1\n  l2\n";
	size_t budget = LIMIT_COMPOSE_NODES;
	struct compose_node *one = NULL, *two = NULL;
	auto_buf out = BUF_INIT(1000);
	struct err e = ERR_INIT;

	assert_ok(compose_yaml_read("f", text, strlen(text), &budget, &one, &e), &e);
	assert_int_equal(compose_yaml_write(one, &out), 0);
	assert_ok(compose_yaml_read("g", buf_text(&out), out.len, &budget, &two, &e), &e);
	assert_true(compose_equal(one, two));
	assert_non_null(strstr(buf_text(&out), "\"1\""));
	compose_free(one);
	compose_free(two);
}

static void json_is_written_so_that_it_keeps_its_text_and_type(void **state)
{
	static const char *const texts[] = {
		"plain", "",         "yes",   "0755",     "~",           "<<",
		"a: b",  "a:",       "a #b",  " a\n",     "a\n\n",       "a\n b\n",
		"a\nb",  "a \nb\n",  "a\r\n", "a\n\tb\n", "\n",          "\n a\n",
		"---\n", "\x1b[m\n", "é😀",    "a\"\\",    "a\xc2\x85\n", "a\u2028b\n"};
	json_auto_t *types = json_pack("{s:[s,i,f,b,n,s,{}],s:s}", "on", "1", 1, 0.5, 1, "$A", "$b",
				       "one\ntwo\n");
	auto_buf out = BUF_INIT(1000);
	struct err e = ERR_INIT;

	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		json_auto_t *document = json_pack("{s:s}", texts[i], texts[i]);
		size_t budget = LIMIT_COMPOSE_NODES;
		auto_node *read = NULL;

		assert_int_equal(compose_present_json(document, &out), 0);
		assert_ok(compose_yaml_read("f", out.p, out.len, &budget, &read, &e), &e);
		assert_string_equal(read->v[0]->key, texts[i]);
		assert_string_equal(read->v[0]->text, texts[i]);
		assert_int_equal(read->v[0]->quoted, i > 0);
		buf_reset(&out);
	}
	assert_int_equal(compose_present_json(types, &out), 0);
	assert_string_equal(out.p, "\"on\":\n- \"1\"\n- 1\n- 0.5\n- true\n- null\n- \"$$A\"\n- {}\n"
				   "\"$b\": |\n  one\n  two\n");
}

/* The printed configuration has absolute paths, so that it works from any directory. */
static void shown_paths_are_whole(void **state)
{
	static const struct memory_file files[] = {
		{"app/c.yml",
		 "services: {a: {image: i, env_file: [vars, {path: ../b, required: false}], "
		 "volumes: "
		 "['./data:/data:ro', 'v:/v', '/x:/x', {type: bind, source: ~/k, target: /k}]}}\n"
		 "volumes: {v: {}}\nconfigs: {c: {file: ./conf}}\nsecrets: {s: {file: s/1}}\n"},
		{"/dir/app/vars", "A=1"},
		{"/dir/app/conf", "x"},
		{"/dir/app/s/1", "x"},
		{NULL, NULL}};
	static const char *const parts[] = {"/dir/app/vars", "/dir/b",  "/dir/app/data:/data:ro",
					    "v:/v",          "/root/k", "/dir/app/conf",
					    "/dir/app/s/1"};
	auto_buf out = BUF_INIT(10000);
	struct made m;

	make(&m, files, NULL);
	assert_sound(&m);
	compose_present(&m.p, NULL);
	assert_int_equal(compose_yaml_write(m.p.root, &out), 0);
	for (size_t i = 0; i < ARRAY_LEN(parts); i++)
		if (!strstr(buf_text(&out), parts[i]))
			fail_msg("no %s in\n%s", parts[i], buf_text(&out));
	unmake(&m);
}

static void the_printed_project_needs_no_file_of_its_directory(void **state)
{
	static const struct memory_file files[] = {
		{"app/c.yml",
		 "services: {a: {image: i, env_file: vars, environment: [P, UNSET], "
		 "label_file: labels, labels: {k: own}, security_opt: ['seccomp:p.json']}}"},
		{"/dir/app/.env", "P='s$3'"},
		{"/dir/app/vars", "URL=db://${P}@db"},
		{"/dir/app/labels", "k=file\nl=file"},
		{"/dir/app/p.json", "{}"},
		{NULL, NULL}};
	static const char *const parts[] = {"P: \"s$$3\"", "URL: \"db://s$$3@db\"",
					    "UNSET:", "/dir/app/labels", "seccomp=/dir/app/p.json"};
	const struct container_spec *c;
	auto_buf out = BUF_INIT(10000);
	struct made m;

	make(&m, files, NULL);
	assert_sound(&m);
	c = service(&m, "st_a")->task.container;
	assert_string_equal(strmap_get(&c->labels, "k"), "own");
	assert_string_equal(strmap_get(&c->labels, "l"), "file");
	assert_memory_equal(c->privileges->seccomp->profile.p, "{}", 2);
	compose_present(&m.p, &m.s);
	assert_int_equal(compose_yaml_write(m.p.root, &out), 0);
	for (size_t i = 0; i < ARRAY_LEN(parts); i++)
		if (!strstr(buf_text(&out), parts[i]))
			fail_msg("no %s in\n%s", parts[i], buf_text(&out));
	assert_null(strstr(buf_text(&out), "env_file"));
	unmake(&m);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_was_read_is_written_and_read_again),
		TEST(json_is_written_so_that_it_keeps_its_text_and_type),
		TEST(shown_paths_are_whole),
		TEST(the_printed_project_needs_no_file_of_its_directory),
	};

	return RUN_TESTS(tests);
}
