/*
 * Fuzzes small parsers that are private to files whose interfaces need a running engine.
 *
 * It includes those files, and gives the input to each parser.
 *
 * Input: A container's `/etc/hosts`; links, ulimits, log attributes and `Accept` headers
 * Runs in: `shoald`, as root
 * Covers: agent/build/step_container.c:step_ulimit_add agent/worker/task_container.c:hosts_fill
 * Covers: agent/network/endpoint/network_files.c:hosts_update,hosts_line_is_ours
 * Covers: agent/network/endpoint/network_links.c:link_parse,link_word
 * Covers: api/container/log_out.c:log_json_attributes api/json_stream.c:accept_weight
 */
#include <assert.h>
#include <jansson.h>

/* NOLINTBEGIN(bugprone-suspicious-include) */
#include "agent/build/step_container.c"
#include "agent/network/endpoint/network_files.c"
#include "agent/network/endpoint/network_links.c"
#include "agent/worker/task_container.c"
#include "api/container/log_out.c"
#include "api/json_stream.c"
/* NOLINTEND(bugprone-suspicious-include) */

#define FUZZ_OUTPUT_MAX (1u << 20)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Whatever the container wrote, the file gets our line, and a second update changes nothing. */
static void hosts_file_try(const uint8_t *data, size_t size)
{
	char path[] = "/tmp/shoal-fuzz-hosts-XXXXXX", *name = (char *)"web";
	auto_close int fd = mkostemp(path, O_CLOEXEC);
	struct hosts_entry entries[] = {{.ip.family = AF_INET, .names = name}};
	const struct network_files f = {
		.hosts_path = path, .entries = {entries, 1}, .names = {&name, 1}};
	auto_buf first = BUF_INIT(FUZZ_OUTPUT_MAX), second = BUF_INIT(FUZZ_OUTPUT_MAX);

	assert(file_write_fd(fd, data, size) == 0);
	assert(hosts_update(&f, NULL) == 0 && file_read_at(AT_FDCWD, path, &first) == 0);
	assert(hosts_update(&f, NULL) == 0 && file_read_at(AT_FDCWD, path, &second) == 0);
	assert(strstr(buf_text(&first), "0.0.0.0\tweb\n"));
	assert(strcmp(buf_text(&first), buf_text(&second)) == 0);
	(void)unlink(path);
}

static void log_attributes_try(const char *text)
{
	auto_buf line = BUF_INIT(FUZZ_OUTPUT_MAX);
	json_auto_t *parsed = NULL;

	(void)buf_adds(&line, "{\"Line\":\"\"");
	log_json_attributes(&line, text);
	(void)buf_adds(&line, "}");
	parsed = json_loads(buf_text(&line), 0, NULL);
	assert(json_object_size(parsed) == 2);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	struct host_config host = {0};
	struct container_link link;

	hosts_file_try(data, size);
	log_attributes_try(text);
	assert(!link_parse(text, &link) || !strpbrk(link.alias, " \t\n/"));
	assert(accept_weight(text, "a/b") == 0 || strcasestr(text, "a/b"));
	assert((step_ulimit_add(text, &host, NULL) == 0) == (host.ulimits.n == 1));
	hosts_fill(&(struct strs){&text, 1}, &host.extra_hosts);
	table_done(&host_config_table, &host);
	return 0;
}
