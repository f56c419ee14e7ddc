/*
 * Fuzzes restic's list of snapshots, and a repository's URL with its variables on further lines.
 *
 * Input: A backup repository's snapshots, URL and variables, and restic's messages
 * Runs in: `shoald`, as root
 * Covers: model/swarm/backup/restic_snapshot.c agent/restic/access.c
 * Covers: agent/restic/report.c model/swarm/backup/restic_findings.c
 * Covers: agent/restic/url.c agent/restic/s3.c
 */
#include <assert.h>

#include "agent/engine/backup/engine_restic.h"
#include "agent/restic/access.h"
#include "agent/restic/report.h"
#include "agent/restic/s3.h"
#include "base/str.h"
#include "model/swarm/backup/restic_findings.h"
#include "model/swarm/backup/restic_snapshot.h"
#include "model/value/backup/host_path.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Takes each line for one that the same process has printed. */
static void messages_read(const char *text)
{
	const struct strs args = {.v = (char *[]){(char[]){"forget"}, (char[]){"01234567"}},
				  .n = 2};
	struct restic_report report = {.op = RESTIC_FORGET, .args = &args};
	struct restic_findings findings = {0};
	auto_buf description = BUF_INIT(ERR_MSG_MAX);
	auto_free char *lines = xstrdup(text);

	for (char *rest = lines; rest;) {
		const char *line = strsep(&rest, "\n");
		auto_free char *message = restic_line_text(line);

		assert(strlen(message) <= strlen(line));
		(void)restic_line_lacks_reason(line);
		(void)restic_line_reports_no_snapshots(line);
		if (!restic_report_trace_add(&report, line))
			restic_report_add(&report, message);
		restic_findings_add(&findings, line);
	}
	for (int exit_status = 1; exit_status <= 12; exit_status++)
		assert(restic_report_status(&report, exit_status) < 0);
	if (restic_report_status(&report, 0) == -EUCLEAN)
		restic_report_describe(&report, &description);
	(void)restic_findings_damage(&findings);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	CLEANUP(restic_snapshots_done) struct restic_snapshots list = {0};
	CLEANUP(restic_access_done) struct restic_access access;
	auto_free char *text = xstrndup((const char *)data, size);
	size_t len = strlen(text), url_len = strcspn(text, "\n");
	const struct repository r = {.url = {(uint8_t *)text, url_len},
				     .environment = {(uint8_t *)text + url_len, len - url_len}};

	messages_read(text);
	(void)restic_snapshots_parse((const char *)data, size, &list, NULL);
	LIST_EACH (s, &list) {
		assert(restic_id_is_valid(s->id) && (s == list.v || s[-1].time <= s->time));
		assert(s->is_state || (str_is_set(s->service) && str_is_set(s->history)));
		STRS_EACH (volume, &s->volumes) {
			auto_free char *dir = volume_dir_name(volume);

			assert(!strchr(dir, '/') &&
			       (volume_is_path(volume) || str_same(dir, volume)));
		}
	}
	(void)engine_restic_check(&r, NULL);
	if (restic_access_init(&access, &r, true, NULL) == 0) {
		auto_buf url = BUF_INIT(SIZE_MAX);

		if (!restic_access_has_proxy(&access) && str_has_prefix(access.url, "s3:") &&
		    s3_url_sign(&access, "keys/a", "1B2M2Y8AsgTpgAmY7PhCfg==", 0, &url, NULL) == 0)
			assert(strstr(url.p, "/keys/a?X-Amz-Algorithm="));
		restic_access_hide(&access, text);
		assert(strlen(text) == len);
	}
	return 0;
}
