/*
 * Fuzzes restic's list of snapshots, and a repository's URL with its variables on further lines.
 *
 * Input: A backup repository's snapshots, URL and variables, and restic's messages
 * Runs in: `shoald`, as root
 * Covers: model/swarm/restic_snapshot.c agent/mover/tools/restic_access.c
 * Covers: agent/mover/tools/restic_report.c model/swarm/restic_findings.c
 */
#include <assert.h>

#include "agent/mover/tools/restic_access.h"
#include "agent/mover/tools/restic_report.h"
#include "base/str.h"
#include "model/swarm/restic_findings.h"
#include "model/swarm/restic_snapshot.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	CLEANUP(restic_snapshots_done) struct restic_snapshots list = {0};
	CLEANUP(restic_access_done) struct restic_access access;
	auto_free char *text = xstrndup((const char *)data, size);
	size_t len = strlen(text), url_len = strcspn(text, "\n");
	const struct repository r = {.url = {(uint8_t *)text, url_len},
				     .environment = {(uint8_t *)text + url_len, len - url_len}};
	auto_free char *message = restic_line_text(text);
	const struct strs args = {.v = (char *[]){(char[]){"forget"}}, .n = 1};

	assert(strlen(message) <= len);
	restic_report_add(&(struct restic_report){.args = &args}, message);
	(void)restic_report_trace_add(&(struct restic_report){0}, text);
	restic_findings_add(&(struct restic_findings){0}, text);
	(void)restic_snapshots_parse((const char *)data, size, &list, NULL);
	LIST_EACH (s, &list) {
		assert(restic_id_is_valid(s->id) && (s == list.v || s[-1].time <= s->time));
		assert(s->is_state || (str_is_set(s->service) && str_is_set(s->history)));
		STRS_EACH (volume, &s->volumes)
			assert(!strchr(volume, '/'));
	}
	if (restic_access_init(&access, &r, "backup", NULL) == 0) {
		restic_access_hide(&access, text);
		assert(strlen(text) == len);
	}
	return 0;
}
