/*
 * Fuzzes the parser of the access log's lines.
 *
 * Every text must be printable and one word, apart from the mark of a cut.
 *
 * Input: Lines of the proxy's access log, with the hosts and paths that clients chose
 * Runs in: `shoald`, as root
 * Covers: model/proxy/access_entry.c
 */
#include <assert.h>

#include "base/str.h"
#include "model/proxy/access_entry.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void word_check(const char *text, size_t max)
{
	size_t n = strlen(text) - (str_has_suffix(text, ACCESS_CUT) ? strlen(ACCESS_CUT) : 0);

	assert(n <= max);
	for (size_t i = 0; i < n; i++)
		assert(text[i] > ' ' && text[i] <= '~');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct access_entry x;

	if (!access_entry_parse((const char *)data, size, &x))
		return 0;
	assert(x.time > 0 && x.lost >= 0 && x.status >= 0 && x.bytes >= 0 && x.duration_ms >= 0);
	word_check(x.service, ID_CLUSTER_LEN);
	word_check(x.task, ID_CLUSTER_LEN);
	word_check(x.route, sizeof x.route - 1);
	word_check(x.client, sizeof x.client - 1);
	word_check(x.state, sizeof x.state - 1);
	word_check(x.method, LIMIT_ACCESS_METHOD);
	word_check(x.host, LIMIT_ACCESS_HOST);
	word_check(x.path, LIMIT_ACCESS_PATH);
	return 0;
}
