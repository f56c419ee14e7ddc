/*
 * Fuzzes Go templates in both dialects.
 *
 * A template that runs must also pass the syntax check. The secret mode must give the same output,
 * and its errors must not reveal a secret.
 *
 * Input: Go templates in services, secrets, configs, log tags and `--format`
 * Runs in: `shoald`, as root; `shoal`
 * Covers: base/template/ model/service/placeholder.c:placeholders_check*,placeholders_expand*
 * Options: -max_len=1024
 */
#include "base/template/template.h"
#include "fuzz/input.h"
#include "model/service/placeholder.h"
#include "model/swarm/task.h"

#define OUTPUT_MAX 4096
#define STEPS 1000
#define SECRET "hunter2-0f3a9c"

static const char sample[] = "{\".\":true,\".labels\":{\"a\":\"b\"},\"ID\":\"0123456789abcdef\","
			     "\"Name\":\"w\\u00e9b <1>\","
			     "\"N\":3,\"F\":1.5,\"On\":true,\"Nil\":null,\"List\":[\"a\",\"b\",3],"
			     "\"Map\":{\"b\":1,\"a\":[]},"
			     "\"State\":{\".struct\":true,\"Status\":\"up\",\"Pid\":-7}}";

static bool omitted(const char *name, json_t **ret, const char **ret_null_text)
{
	if (strcmp(name, "Health") != 0)
		return false;
	*ret = json_null();
	*ret_null_text = "<nil>";
	return true;
}

static void cli_dialect_try(const char *text, bool header)
{
	static json_t *value;
	const struct template_options options = {header, header, omitted, STEPS};
	auto_buf out = BUF_INIT(OUTPUT_MAX);
	struct err e = ERR_INIT;

	if (!value)
		value = json_loads(sample, 0, NULL);
	(void)fuzz_accepted(template_execute(text, value, &options, &out, &e), &e);
	assert(value->refcount == 1);
}

static json_t *field_get(const void *arg, const char *name)
{
	return placeholder_value(arg, name);
}

static int secret_get(const void *arg, const char *argument, const char *shown, json_t **ret,
		      struct err *e)
{
	if (strlen(argument) > 3)
		return err_set(e, -ENOENT, "there is no secret %s", shown);
	*ret = json_string(SECRET);
	return 1;
}

static bool expand(const char *text, const struct placeholders *p, bool secret, struct buf *ret)
{
	static const struct template_function functions[] = {{"secret", secret_get}, {NULL, NULL}};
	const struct template_scope scope = {field_get, functions, p, &(size_t){STEPS}, secret};
	struct err e = ERR_INIT;
	int rc = template_expand(text, strlen(text), &scope, ret, &e);

	assert(!secret || strstr(text, SECRET) || !strstr(e.msg, SECRET));
	return fuzz_accepted(rc, &e);
}

static void swarm_dialect_try(const char *text)
{
	const struct strmap labels = {&(struct strmap_entry){(char *)"a", (char *)"b\nc"}, 1};
	const struct task task = {.o.id = (char *)"task", .service = (char *)"service"};
	const struct placeholders p = {"web",  &labels, 2,     &task, "node",
				       "host", "linux", "arm", NULL};
	auto_buf plain = BUF_INIT(OUTPUT_MAX), secret = BUF_SECRET(OUTPUT_MAX);
	CLEANUP(strs_done) struct strs fields = {0};
	auto_free char *name = NULL, *value = NULL;
	struct err e = ERR_INIT;
	bool parses = fuzz_accepted(template_describe(text, &fields, &e), &e);
	bool runs = expand(text, &p, false, &plain);

	assert(expand(text, &p, true, &secret) == runs);
	assert(!runs || fuzz_equal(&plain, &secret));
	assert(!runs || parses || strstr(text, "secret")); /* that function needs a scope */
	if (fuzz_accepted(placeholders_check(text, &e), &e))
		assert(placeholders_check_syntax(text, &e) == 0);
	(void)fuzz_accepted(placeholders_check_value(text, &(size_t){STEPS}, &e), &e);
	(void)fuzz_accepted(placeholders_expand_value(text, &p, &(size_t){STEPS}, &value, &e), &e);
	if (fuzz_accepted(placeholders_expand(text, &p, &name, &e), &e))
		assert(strchr(text, '\n') || !strchr(name, '\n'));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {(const char *)data, size};

	while (in.n) {
		auto_free char *text = fuzz_line(&in);

		cli_dialect_try(text, false);
		cli_dialect_try(text, true);
		swarm_dialect_try(text);
	}
	return 0;
}
