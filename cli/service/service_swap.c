/*
 * The swap flags of a service. See service_flags.h.
 */
#include <string.h>

#include "base/mem.h"
#include "base/parse.h"
#include "cli/call.h"
#include "cli/service/service_flags.h"
#include "cli/spec/spec_flags.h"

#define SWAP_API_VERSION "1.52"

static int swap_daemon_check(struct cli *c, struct err *e)
{
	auto_buf path = CALL_PATH;
	const char *version;
	json_t *root;
	int rc;

	path_add(&path, "/version");
	rc = call_json(c, buf_text(&path), 0, &root, e);
	if (rc < 0)
		return rc;
	version = str_or_empty(json_string_value(json_object_get(root, "ApiVersion")));
	if (strverscmp(version, SWAP_API_VERSION) < 0)
		rc = err_set(e, -ENOSYS,
			     "--memory-swap and --memory-swappiness require API "
			     "version " SWAP_API_VERSION ", but the daemon has %.16s; upgrade it",
			     version);
	json_decref(root);
	return rc;
}

int service_swap(struct cli *c, const struct flags *f, struct task_spec *t, struct err *e)
{
	const char *text = flag_text(f, "memory-swap");
	int64_t bytes = -1;

	if (!text && !flag_is_set(f, "memory-swappiness"))
		return 0;
	if (text && strcmp(text, "-1") != 0 && size_parse(text, SIZE_DECIMAL, &bytes) < 0)
		return err_set(e, -EINVAL,
			       "invalid value for --memory-swap: it must be a size like 1g, or -1");
	if (!t->resources)
		t->resources = xcalloc(1, sizeof *t->resources);
	if (text) {
		free(t->resources->swap);
		t->resources->swap = xmemdup(&bytes, sizeof bytes);
	}
	spec_opt_i64(&t->resources->swappiness, f, "memory-swappiness");
	return swap_daemon_check(c, e);
}
