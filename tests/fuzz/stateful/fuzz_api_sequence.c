/*
 * Fuzzes a daemon with sequences of API requests by admins and scoped tokens. See README.md.
 *
 * Input: Sequences of API requests
 * Runs in: `shoald`, as root
 * Covers: api/router.c api/call.c api/cluster/ api/stack/ api/events/ manager/control/
 * Covers: manager/access/ manager/quota/ manager/rules/ manager/plan/ manager/controller/
 * Options: -max_len=16384 -entropic=0
 * Goal: 60
 */
#include "fuzz/stateful/stateful.h"

/* The token `app` has no access to the stack `ops`. */
/* NOLINTBEGIN(bugprone-suspicious-missing-comma) */
static const char *const setup[] = {
	"admin POST /swarm/init {\"ListenAddr\":\"0.0.0.0:2377\"}",
	"admin POST /tokens/create {\"Name\":\"app\",\"Role\":\"deploy\",\"Stacks\":[\"app\","
	"\"pr-*\"],\"Grants\":[\"exec\",\"publish=8000-8099\",\"host=*.app.test\"]}",
	"admin POST /networks/create {\"Name\":\"ops_net\",\"Driver\":\"overlay\",\"Labels\":{"
	"\"com.docker.stack.namespace\":\"ops\"}}",
	"admin POST /secrets/create {\"Name\":\"ops_key\",\"Data\":\"b3Bz\",\"Labels\":{"
	"\"com.docker.stack.namespace\":\"ops\"}}",
	"admin POST /services/create {\"Name\":\"ops_db\",\"Labels\":{"
	"\"com.docker.stack.namespace\":\"ops\"},\"TaskTemplate\":{\"ContainerSpec\":{"
	"\"Image\":\"db\"}}}",
	NULL,
};
/* NOLINTEND(bugprone-suspicious-missing-comma) */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	script_run(setup, data, size);
	return 0;
}

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max, unsigned seed)
{
	return script_mutate(data, size, max, seed, false);
}
