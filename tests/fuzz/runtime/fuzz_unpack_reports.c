/*
 * Fuzzes the daemon's parser of the reports of shoal-unpack.
 *
 * The reports of an accepted batch must cover it exactly.
 *
 * Input: Reports of `shoal-unpack`
 * Runs in: `shoald`, as root
 * Covers: runtime/image/unpack/task.c:unpack_reports_parse,string_take
 */
#include <assert.h>
#include <string.h>

#include "runtime/image/unpack/task.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int report_measure(void *total, const struct unpack_report *r, struct err *e)
{
	*(size_t *)total += sizeof(struct unpack_record) + strlen(r->name) + strlen(r->link) + 2;
	return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	size_t total = 0;
	int rc = unpack_reports_parse((const char *)data, size, report_measure, &total, NULL);

	assert(rc == 0 ? total == size : total < size);
	return 0;
}
