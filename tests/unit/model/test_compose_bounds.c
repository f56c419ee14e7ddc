/*
 * Tests of the limits on Compose files, each at the limit and one over it.
 */
#include "unit/model/compose_rig.h"
#include "base/limits/compose.h"
#include "base/limits/swarm/resources.h"

#define A "services:\n  a:\n    image: i\n"

static void sound(const char *text)
{
	struct made m;

	make_text(&m, text);
	assert_sound(&m);
	unmake(&m);
}

static void a_file(void **state)
{
	auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE + 1);
	const size_t head = strlen(A "    user: ");

	for (unsigned extra = 0; extra < 2; extra++) {
		buf_reset(&b);
		buf_adds(&b, A "    user: ");
		while (b.len < LIMIT_COMPOSE_FILE + extra)
			buf_addc(&b, 'u');
		if (extra) {
			const struct memory_file files[] = {{"c.yml", buf_text(&b)}, {NULL, NULL}};
			struct made m;

			make(&m, files, NULL);
			assert_true(m.rc < 0);
			unmake(&m);
		} else {
			assert_true(b.len > head);
			sound(buf_text(&b));
		}
	}
}

/* After variable substitution, a value may be as large as a file. */
static void a_text(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_buf value = BUF_INIT(LIMIT_COMPOSE_FILE), out = BUF_INIT(LIMIT_COMPOSE_FILE);
		struct strmap env = {0};
		struct err e = ERR_INIT;

		while (value.len < LIMIT_COMPOSE_FILE / 2)
			buf_addc(&value, 'v');
		strmap_set(&env, "V", buf_text(&value));
		assert_int_equal(compose_expand(extra ? "$V${V}x" : "$V$V", COMPOSE_SYNTAX_CURRENT,
						&env, NULL, &out, &e),
				 extra ? -EMSGSIZE : 0);
		strmap_done(&env);
	}
}

/* The count includes the Compose file, .env (even though it is missing) and environment files. */
static void files(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);
		struct made m;

		buf_adds(&b, A "    env_file:\n");
		for (unsigned i = 0; i < LIMIT_COMPOSE_FILES - 2 + extra; i++)
			buf_adds(&b, "    - e\n");
		{
			const struct memory_file all[] = {
				{"c.yml", buf_text(&b)}, {"/dir/e", "A=1\n"}, {NULL, NULL}};

			make(&m, all, NULL);
		}
		if (extra)
			assert_non_null(strstr(m.p.problems.v[0], "more than 512 files"));
		else
			assert_sound(&m);
		unmake(&m);
	}
}

/* The root and each list count as values too. */
static void values(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);
		struct compose_node *root = NULL;
		size_t budget = LIMIT_COMPOSE_NODES;
		struct err e = ERR_INIT;
		unsigned left = LIMIT_COMPOSE_NODES - 1 + extra;

		for (unsigned list = 0; left; list++) {
			unsigned n = left - 1 < LIMIT_COMPOSE_LIST ? left - 1 : LIMIT_COMPOSE_LIST;

			buf_addf(&b, "x-%u: [", list);
			for (unsigned i = 0; i < n; i++)
				buf_adds(&b, "1,");
			buf_adds(&b, "]\n");
			left -= n + 1;
		}
		assert_int_equal(compose_yaml_read("f", buf_text(&b), b.len, &budget, &root, &e),
				 extra ? -EINVAL : 0);
		assert_true(extra || budget == 0);
		compose_free(root);
	}
}

/* Text counts as values too, wherever an alias, a variable or an env_file repeats it. */
static void repeated_text(void **state)
{
	static const char *const uses[] = {"user: *long", "user: $LONG", "environment: [LONG]",
					   "env_file: .env"};
	const size_t bytes = (size_t)LIMIT_COMPOSE_VALUE_BYTES * 1000;
	auto_free char *env = xasprintf("LONG=%0*d\n", (int)bytes, 0);

	for (size_t i = 0; i < 2 * ARRAY_LEN(uses); i++) {
		const unsigned services = LIMIT_COMPOSE_NODES / 1000 - (i % 2 ? 0 : 3);
		auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);
		struct made m;

		buf_addf(&b, "x-long: &long %0*d\nservices:\n", (int)bytes, 0);
		for (unsigned k = 0; k < services; k++)
			buf_addf(&b, "  s%u: {image: i, %s}\n", k, uses[i / 2]);
		make(&m,
		     (const struct memory_file[]){{"c.yml", buf_text(&b)}, {"/dir/.env", env}, {0}},
		     NULL);
		if (i % 2) {
			const char *text = m.rc < 0         ? m.e.msg
					   : m.p.problems.n ? m.p.problems.v[0]
							    : "";

			assert_non_null(strstr(text, "c.yml:"));
			assert_non_null(strstr(text, "each 256 bytes of text count as one more"));
		} else {
			assert_sound(&m);
		}
		unmake(&m);
	}
}

static void the_expanded_values_of_an_env_file(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_free char *env = xasprintf("A=%0*d\nB=$A\nC=$A\nD=${A}%s\n",
						(int)LIMIT_COMPOSE_FILE / 4, 0, extra ? "x" : "");
		struct made m;

		make(&m, (const struct memory_file[]){{"c.yml", A}, {"/dir/.env", env}, {0}}, NULL);
		if (extra)
			assert_non_null(
				strstr(m.e.msg, ".env:4: the file's values have more than"));
		else
			assert_sound(&m);
		unmake(&m);
	}
}

static void many_services_share_many_variables(void **state)
{
	auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);

	buf_adds(&b, "x-env: &env\n");
	for (unsigned i = 0; i < 250; i++)
		buf_addf(&b, "  V%u: v\n", i);
	buf_adds(&b, "services:\n");
	for (unsigned i = 0; i < 200; i++)
		buf_addf(&b, "  s%u: {image: i, environment: *env}\n", i);
	sound(buf_text(&b));
}

static void a_merged_list(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);
		struct made m;

		buf_adds(&b, A "x-a: [");
		for (unsigned i = 1; i < LIMIT_COMPOSE_LIST + extra; i++)
			buf_addf(&b, "%u,", i);
		buf_adds(&b, "]\n");
		make(&m,
		     (const struct memory_file[]){
			     {"c.yml", buf_text(&b)}, {"d.yml", "x-a: [0]"}, {0}},
		     NULL);
		if (extra)
			assert_string_equal(m.e.msg, "d.yml:1:1: a list or map has more than 2048 "
						     "entries after merging");
		else
			assert_sound(&m);
		unmake(&m);
	}
}

static void a_list(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);

		buf_adds(&b, "x-a: [");
		for (unsigned i = 0; i < LIMIT_COMPOSE_LIST + extra; i++)
			buf_adds(&b, "1,");
		buf_adds(&b, "]\n" A);
		if (extra)
			refuses(buf_text(&b), "more than 2048 entries");
		else
			sound(buf_text(&b));
	}
}

static void variables_in_one_another(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);

		buf_adds(&b, A "    user: ");
		for (unsigned i = 0; i < LIMIT_COMPOSE_NESTED + extra; i++)
			buf_adds(&b, "${N:-");
		buf_adds(&b, "u");
		for (unsigned i = 0; i < LIMIT_COMPOSE_NESTED + extra; i++)
			buf_adds(&b, "}");
		buf_adds(&b, "\n");
		if (extra)
			refuses(buf_text(&b), "nested more than 16 levels deep");
		else
			sound(buf_text(&b));
	}
}

static void services_that_extend_one_another(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_buf b = BUF_INIT(LIMIT_COMPOSE_FILE);

		buf_adds(&b, "services:\n");
		for (unsigned i = 0; i < LIMIT_COMPOSE_EXTENDS + extra; i++)
			buf_addf(&b, "  s%u: {extends: s%u}\n", i, i + 1);
		buf_addf(&b, "  s%u: {image: i}\n", LIMIT_COMPOSE_EXTENDS + extra);
		if (extra)
			refuses(buf_text(&b), "or is nested more than 16 levels deep");
		else
			sound(buf_text(&b));
	}
}

static void ports_of_a_range(void **state)
{
	for (unsigned extra = 0; extra < 2; extra++) {
		auto_free char *text =
			xasprintf(A "    ports: [\"1-%u\"]\n", LIMIT_SERVICE_PORTS + extra);

		if (extra)
			refuses(text, "use network_mode: host");
		else
			sound(text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_file),
		TEST(a_text),
		TEST(files),
		TEST(values),
		TEST(repeated_text),
		TEST(the_expanded_values_of_an_env_file),
		TEST(many_services_share_many_variables),
		TEST(a_merged_list),
		TEST(a_list),
		TEST(variables_in_one_another),
		TEST(services_that_extend_one_another),
		TEST(ports_of_a_range),
	};

	return RUN_TESTS(tests);
}
