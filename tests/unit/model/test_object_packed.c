/*
 * Tests that a packed object with labels and optional numbers equals one that tlv_read() decodes.
 */
#include "unit/test.h"

#include "base/crypt/secret_memory.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "model/swarm/secret.h"
#include "model/swarm/service.h"

static void service_encode(struct buf *ret)
{
	static const char json[] =
		"{\"Name\":\"web\",\"Labels\":{\"a\":\"1\",\"b\":\"\",\"c\":\"3\"},"
		"\"Mode\":{\"Replicated\":{\"Replicas\":0}},\"TaskTemplate\":{"
		"\"ContainerSpec\":{\"Image\":\"web\",\"Init\":true,\"StopGracePeriod\":-5},"
		"\"Networks\":[{\"Target\":\"n\",\"Aliases\":[\"w\"]}]}}";
	struct service *s = object_new(KIND_SERVICE, "id", 1);
	struct err e = ERR_INIT;

	assert_ok(json_read(&service_spec_table, json, strlen(json), &s->spec, &e), &e);
	assert_int_equal(tlv_write(&service_table, s, ret), 0);
	object_free(&s->o);
}

/* Returns whether the service was packed. */
static bool decodes_alike(const void *bytes, size_t n)
{
	struct service plain = {0};
	struct object *o = NULL;
	bool packed;

	assert_int_equal(object_decode(KIND_SERVICE, bytes, n, &o, NULL),
			 tlv_read(&service_table, bytes, n, &plain, NULL));
	assert_true(!o || table_equal(&service_table, o, &plain));
	packed = o && o->packed;
	object_unref(o);
	table_done(&service_table, &plain);
	return packed;
}

static void an_ordinary_service_is_packed(void **state)
{
	auto_buf bytes = BUF_INIT(LIMIT_ENTRY);

	service_encode(&bytes);
	assert_true(decodes_alike(bytes.p, bytes.len));
}

/* The damage includes labels that are out of order, repeated or incomplete. */
static void a_damaged_service_decodes_alike(void **state)
{
	auto_buf bytes = BUF_INIT(LIMIT_ENTRY);

	service_encode(&bytes);
	for (size_t i = 0; i < bytes.len * 256; i++) {
		auto_free char *damaged = xmemdup(bytes.p, bytes.len);

		damaged[i / 256] = (char)i;
		(void)decodes_alike(damaged, bytes.len);
	}
}

static void a_secret_stays_in_locked_memory(void **state)
{
	struct secret *s = object_new(KIND_SECRET, "id", 1);
	auto_buf bytes = BUF_INIT(LIMIT_ENTRY);
	struct object *o;

	s->spec.data = (struct bytes){xmemdup("data", 4), 4};
	assert_int_equal(tlv_write(&secret_table, s, &bytes), 0);
	assert_int_equal(object_decode(KIND_SECRET, bytes.p, bytes.len, &o, NULL), 0);
	assert_false(o->packed);
	assert_true(secret_owns(((struct secret *)o)->spec.data.p));
	object_unref(o);
	object_free(&s->o);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(an_ordinary_service_is_packed),
		TEST(a_damaged_service_decodes_alike),
		TEST(a_secret_stays_in_locked_memory),
	};

	return RUN_TESTS(tests);
}
