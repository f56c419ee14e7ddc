/*
 * Tests for converting the resource limits of config.json to systemd properties.
 */
#include "unit/test.h"

#include <stdio.h>

#include "base/buf.h"
#include "runtime/container/spec/spec.h"
#include "runtime/oci/bus.h"
#include "runtime/oci/systemd_props.h"

/* Formats each encoded property as "Name=value ", with sets as hexadecimal bytes. */
static const char *shown(const struct spec_resources *r)
{
	static char text[4096];
	struct buf b = BUF_INIT(4096);
	size_t at = 0, n = 0;

	text[0] = 0;
	systemd_put_resources(&b, r);
	assert_int_equal(buf_status(&b), 0);
	while (at < b.len) {
		const char *name, *type;

		at = bus_padded(at, 8);
		name = bus_get_str(&b, &at);
		type = bus_get_types(&b, &at);
		assert_non_null(name);
		assert_non_null(type);
		n += (size_t)snprintf(text + n, sizeof(text) - n, "%s=", name);
		if (*type == 't') {
			uint64_t v;

			at = bus_padded(at, 8);
			memcpy(&v, b.p + at, sizeof(v));
			at += sizeof(v);
			n += (size_t)snprintf(text + n, sizeof(text) - n,
					      v == UINT64_MAX ? "max " : "%llu ",
					      (unsigned long long)v);
		} else {
			uint32_t len;

			assert_string_equal(type, "ay");
			at = bus_padded(at, 4);
			len = bus_u32_at(b.p + at);
			at += 4;
			for (; len; len--)
				n += (size_t)snprintf(text + n, sizeof(text) - n, "%02x",
						      (unsigned char)b.p[at++]);
			n += (size_t)snprintf(text + n, sizeof(text) - n, " ");
		}
	}
	buf_done(&b);
	return text;
}

static void test_limits(void **state)
{
	CLEANUP(spec_done) struct spec s;
	struct spec_resources *r = &s.linux_.resources;

	spec_init(&s);
	assert_string_equal(shown(r), "");
	r->memory.limit = 1000;
	r->memory.swap = 1500;
	r->memory.reservation = 800;
	r->cpu.shares = 1024;
	r->cpu.quota = 50000;
	r->cpu.period = 200000;
	r->pids.limit = 9;
	r->block_io.weight = 1000;
	assert_string_equal(shown(r),
			    "MemoryMax=1000 MemoryLow=800 MemorySwapMax=500 CPUWeight=100 "
			    "CPUQuotaPerSecUSec=250000 CPUQuotaPeriodUSec=200000 "
			    "TasksMax=9 IOWeight=10000 ");
	r->memory.limit = r->memory.swap = r->pids.limit = r->cpu.quota = -1;
	r->memory.reservation = r->cpu.shares = r->cpu.period = r->block_io.weight = SPEC_UNSET;
	assert_string_equal(shown(r), "MemoryMax=max MemorySwapMax=max CPUQuotaPerSecUSec=max "
				      "TasksMax=max ");
}

/*
 * systemd stores whole percents. The quota that it writes on a reload must not be lower than
 * requested.
 */
static void test_quotas_are_rounded_up(void **state)
{
	static const struct {
		int64_t quota, period;
		const char *want;
	} cases[] = {
		{25500, SPEC_UNSET, "CPUQuotaPerSecUSec=260000 "},
		{25000, SPEC_UNSET, "CPUQuotaPerSecUSec=250000 "},
		{1, SPEC_UNSET, "CPUQuotaPerSecUSec=10000 "},
		{333333, 999999, "CPUQuotaPerSecUSec=340000 CPUQuotaPeriodUSec=999999 "},
		{250000, 999999, "CPUQuotaPerSecUSec=260000 CPUQuotaPeriodUSec=999999 "},
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		CLEANUP(spec_done) struct spec s;

		spec_init(&s);
		s.linux_.resources.cpu.quota = cases[i].quota;
		s.linux_.resources.cpu.period = cases[i].period;
		assert_string_equal(shown(&s.linux_.resources), cases[i].want);
	}
}

static void test_sets(void **state)
{
	CLEANUP(spec_done) struct spec s;
	struct spec_cpu *c = &s.linux_.resources.cpu;

	spec_init(&s);
	str_set(&c->cpus, "0-2,7,8");
	str_set(&c->mems, "0");
	assert_string_equal(shown(&s.linux_.resources), "AllowedCPUs=8701 AllowedMemoryNodes=01 ");
	/*
	 * Invalid and oversized sets are left out here; they are rejected where they are applied.
	 */
	for (const char **p = (const char *[]){"x", "3-1", "1;2", "8192", "-1", "1-", NULL}; *p;
	     p++) {
		str_set(&c->cpus, *p);
		assert_string_equal(shown(&s.linux_.resources), "AllowedMemoryNodes=01 ");
	}
	str_set(&c->mems, NULL);
	str_set(&c->cpus, "8191");
	assert_int_equal(strlen(shown(&s.linux_.resources)), strlen("AllowedCPUs= ") + 2048);
}

static void test_unified(void **state)
{
	CLEANUP(spec_done) struct spec s;
	struct spec_pairs *u = &s.linux_.resources.unified;

	spec_init(&s);
	spec_pairs_add(u, "memory.high", "4096\n");
	spec_pairs_add(u, "pids.max", "max");
	spec_pairs_add(u, "cpuset.cpus", "1");
	spec_pairs_add(u, "memory.oom.group", "1");
	spec_pairs_add(u, "cpu.weight", "default 3");
	spec_pairs_add(u, "cpu.max", "25500 50000\n");
	assert_string_equal(shown(&s.linux_.resources),
			    "MemoryHigh=4096 TasksMax=max AllowedCPUs=02 "
			    "CPUQuotaPerSecUSec=510000 CPUQuotaPeriodUSec=50000 ");
	spec_done(&s);
	spec_init(&s);
	spec_pairs_add(u, "cpu.max", "max");
	spec_pairs_add(u, "cpu.max", "1000");
	spec_pairs_add(u, "cpu.max", "what");
	assert_string_equal(shown(&s.linux_.resources),
			    "CPUQuotaPerSecUSec=max CPUQuotaPerSecUSec=10000 ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(test_limits), TEST(test_quotas_are_rounded_up),
					   TEST(test_sets), TEST(test_unified)};

	return RUN_TESTS(tests);
}
