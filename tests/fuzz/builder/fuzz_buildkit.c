/*
 * Fuzzes the messages that BuildKit's clients send, and the options in them.
 *
 * The input is decoded as each kind of message. What can be decoded must survive encoding, and
 * options must either be accepted or refused with a message. It is also read as text, which is
 * easier to mutate: the type of a frontend, output or cache, and then one KEY=VALUE on each line.
 *
 * Input: The messages and options of a BuildKit client
 * Runs in: `shoald`, as root
 * Covers: builder/buildkit/options.c builder/export/options.c
 */
#include <assert.h>
#include <string.h>

#include "builder/buildkit/options.h"
#include "builder/buildkit/result.h"
#include "builder/export/options.h"
#include "model/buildkit/session.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void round_trip(const struct table *t, const uint8_t *data, size_t size)
{
	void *first = xcalloc(1, t->size), *second = xcalloc(1, t->size);
	auto_buf encoded = BUF_INIT(SIZE_MAX / 2);

	if (tlv_read(t, data, size, first, NULL) == 0) {
		assert(tlv_write(t, first, &encoded) == 0);
		assert(tlv_read(t, buf_text(&encoded), encoded.len, second, NULL) == 0);
		assert(table_equal(t, first, second));
		assert(t != &bk_return_table ||
		       result_is_unchanged(&((struct bk_return *)first)->result,
					   &((struct bk_return *)second)->result));
	}
	table_free(t, first);
	table_free(t, second);
}

static void outcome_check(int rc, const struct err *e)
{
	assert(rc == 0 || ((rc == -EINVAL || rc == -ENOSYS) && e->msg[0]));
}

static void request_read(const struct bk_solve_request *solve,
			 const struct bk_gateway_request *gateway)
{
	struct build_request request = {0};
	struct err e = ERR_INIT;

	outcome_check(options_read_request(solve, gateway, &request, &e), &e);
	table_done(&build_request_table, &request);
}

static void target_read(const struct build_target *target)
{
	struct err for_output = ERR_INIT, for_export = ERR_INIT, for_import = ERR_INIT;
	auto_cache_export cache = {0};
	auto_output output = {0};
	const char *ref;

	if (output_read(target, &output, &for_output) < 0)
		assert(for_output.msg[0]);
	else
		assert(!output.push || output.names.n > 0);
	assert(cache_export_read(target, &cache, &for_export) == 0 || for_export.msg[0]);
	assert(cache_import_read(target, &ref, &for_import) == 0 ? *ref : for_import.msg[0]);
}

static void text_read(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	char *rest = text;
	struct bk_solve_request solve = {.frontend = xstrdup(strsep(&rest, "\n"))};

	for (char *line; (line = strsep(&rest, "\n"));) {
		const char *key = strsep(&line, "=");

		if (line)
			strmap_set(&solve.frontend_attrs, key, line);
		else
			strs_add(&solve.entitlements, key);
	}
	(void)MAP_PUT(&solve.frontend_inputs, "prior");
	request_read(&solve, NULL);
	target_read(&(struct build_target){solve.frontend, solve.frontend_attrs});
	table_done(&bk_solve_request_table, &solve);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct table *const messages[] = {
		&bk_solve_request_table, &bk_gateway_request_table, &bk_return_table,
		&bk_prune_request_table, &bk_filters_table,         &bk_credentials_table,
		&bk_secret_table,
	};
	struct bk_gateway_request gateway = {0};
	struct bk_solve_request solve = {0};
	struct build_exports exports = {0};
	struct err e = ERR_INIT;

	text_read(data, size);
	for (size_t i = 0; i < ARRAY_LEN(messages); i++)
		round_trip(messages[i], data, size);
	if (tlv_read(&bk_solve_request_table, data, size, &solve, NULL) == 0) {
		outcome_check(options_read_exports(&solve, &exports, &e), &e);
		request_read(&solve, NULL);
	}
	if (tlv_read(&bk_gateway_request_table, data, size, &gateway, NULL) == 0)
		request_read(&solve, &gateway);
	table_done(&build_targets_table, &exports.outputs);
	table_done(&build_targets_table, &exports.cache_to);
	table_done(&bk_gateway_request_table, &gateway);
	table_done(&bk_solve_request_table, &solve);
	return 0;
}
