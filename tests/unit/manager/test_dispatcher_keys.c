/*
 * Tests of when agents receive the keys of encrypted overlays.
 */
#include "unit/manager/dispatcher_rig.h"

#include "base/crypt/secret_memory.h"

static void a_confirmation_is_not_answered_with_all_keys(void **state)
{
	const struct tunnel_end end = {.life = 1, .addr = (char *)"10.0.0.1", .esp = true};
	struct cluster *c = make(KIND_CLUSTER, ID(1));

	c->spec.name = xstrdup("default");
	*LIST_ADD(&c->overlay_keys) = (struct overlay_key){
		.epoch = 1, .secret = {secret_new(OVERLAY_KEY_LEN), OVERLAY_KEY_LEN}};
	NODE_EDIT(0)->description.tunnel = table_dup(&tunnel_end_table, &end);
	commit();
	turns(1000);
	assert_int_equal(agents[0].key_frames, 1);
	NODE_EDIT(0)->description.tunnel->epoch = 1;
	commit();
	turns(1000);
	agents[0].key_frames = 0;
	agent_describe(&agents[0], SESSION_DESCRIBE);
	turns(1000);
	assert_int_equal(agents[0].key_frames, 0);
	agent_describe(&agents[0], SESSION_DESCRIBE); /* as an agent with stale keys does */
	turns(1000);
	assert_int_equal(agents[0].key_frames, 1);
	agent_open(0, 1);
	turns(1000);
	assert_int_equal(agents[0].key_frames, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SWARM_TEST(a_confirmation_is_not_answered_with_all_keys),
	};

	log_set_level(LOG_LEVEL_ERROR);
	return RUN_TESTS(tests);
}
