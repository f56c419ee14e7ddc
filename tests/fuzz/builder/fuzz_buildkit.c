/*
 * Fuzzes the messages that BuildKit's clients send, and the options in them.
 *
 * The input is decoded as each kind of message. What can be decoded must survive encoding, and
 * options must either be accepted or refused with a message.
 *
 * Input: The messages and options of a BuildKit client
 * Runs in: `shoald`, as root
 * Covers: builder/buildkit/options.c builder/export/options.c
 */
#include <assert.h>

#include "builder/buildkit/options.h"
#include "builder/buildkit/result.h"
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
