/*
 * Checks that no Engine API (1.55) request field is silently ignored.
 *
 * The JSON reader skips fields that have no row in a table, and the user would never know. So every
 * field of a service, node, swarm, network, secret or config specification needs a row, and with it
 * code that implements or rejects the field.
 *
 * api_fields.txt lists the fields. It omits the options of image mounts, which are rejected by
 * type, and the root CA's key, which is only sent together with its certificate.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <string.h>
#include <strings.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "model/swarm/cluster.h"
#include "model/swarm/network.h"
#include "model/swarm/node.h"
#include "model/swarm/secret.h"
#include "model/swarm/service.h"

static const struct {
	const char *name;
	const struct table *table;
} bodies[] = {
	{"service_spec", &service_spec_table}, {"node_spec", &node_spec_table},
	{"cluster_spec", &cluster_spec_table}, {"network_spec", &network_spec_table},
	{"secret_spec", &secret_spec_table},   {"config_spec", &secret_spec_table},
};

static const struct field *member(const struct table *t, const char *name)
{
	for (size_t i = 0; i < t->n_fields; i++)
		if (t->fields[i].json && strcasecmp(t->fields[i].json, name) == 0)
			return &t->fields[i];
	return NULL;
}

/*
 * Returns true if the dotted `path` has a row. Raw JSON fields have no table, so the walk stops
 * there.
 */
static bool is_known(const struct table *t, char *path)
{
	const struct field *f = NULL;
	char *name;

	while (t && (name = strsep(&path, "."))) {
		f = member(t, name);
		t = f ? f->sub : NULL;
	}
	return f != NULL;
}

static void each_member_has_its_row(void **state)
{
	auto_buf text = BUF_INIT(LIMIT_FILE_SMALL);
	size_t rows = 0;
	char *at, *line;

	assert_int_equal(file_read_at(AT_FDCWD, TEST_DIR "/api_fields.txt", &text), 0);
	for (at = text.p; (line = strsep(&at, "\n"));) {
		const char *body = strsep(&line, " ");
		auto_free char *path = line ? xstrdup(line) : NULL;

		for (size_t i = 0; line && i < ARRAY_LEN(bodies); i++) {
			if (strcmp(bodies[i].name, body) != 0)
				continue;
			rows++;
			if (!is_known(bodies[i].table, line))
				fail_msg("%s: %s would be ignored", body, path);
		}
	}
	assert_true(rows > 200);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(each_member_has_its_row),
	};

	return RUN_TESTS(tests);
}
