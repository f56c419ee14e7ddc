/*
 * The arithmetic and the texts of quotas. See quota.h.
 */
#include "model/service/quota.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"

#define T struct quota_amount
static const struct field quota_amount_fields[] = {
	FIELD_I64(T, 0, of[QUOTA_TASKS], "Tasks", 0),
	FIELD_I64(T, 0, of[QUOTA_CPUS], "NanoCPUs", 0),
	FIELD_I64(T, 0, of[QUOTA_MEMORY], "MemoryBytes", 0),
};
#undef T
static TABLE_DEFINE(quota_amount, quota_amount_fields);

#define T struct quota_view
static const struct field quota_view_fields[] = {
	FIELD_STR(T, 0, quota.o.id, "Name", 0),
	FIELD_OBJ(T, 0, quota.o.version, "Version", 0, version),
	FIELD_TIME(T, 0, quota.o.created, "CreatedAt", 0),
	FIELD_TIME(T, 0, quota.o.updated, "UpdatedAt", 0),
	FIELD_OBJ(T, 0, quota.spec, "Spec", 0, quota_spec),
	FIELD_OBJ(T, 0, requested, "Requested", 0, quota_amount),
	FIELD_OBJ(T, 0, used, "Used", 0, quota_amount),
};
#undef T
TABLE_DEFINE(quota_view, quota_view_fields);

void quota_amount_add(struct quota_amount *sum, struct quota_amount size, uint64_t n)
{
	for (int r = 0; r < QUOTA_RESOURCES; r++) {
		int64_t product;

		if (__builtin_mul_overflow(size.of[r], n, &product) ||
		    __builtin_add_overflow(sum->of[r], product, &sum->of[r]))
			sum->of[r] = INT64_MAX;
	}
}

struct quota_amount quota_totals(const struct quota_spec *q)
{
	return (struct quota_amount){{q->tasks ? *q->tasks : INT64_MAX,
				      q->nano_cpus ? *q->nano_cpus : INT64_MAX,
				      q->memory ? *q->memory : INT64_MAX}};
}

static const struct resources no_resources;

static const struct resources *spec_limits(const struct task_spec *spec)
{
	return spec->resources && spec->resources->limits ? spec->resources->limits : &no_resources;
}

static const struct resources *spec_reservations(const struct task_spec *spec)
{
	const struct resource_needs *needs = spec->resources;

	return needs && needs->reservations ? needs->reservations : &no_resources;
}

static int64_t resource_size(int64_t limit, int64_t reservation, int64_t fallback)
{
	return MAX_OF(limit > 0 ? limit : fallback, reservation);
}

struct quota_amount quota_task_size(const struct quota_spec *q, const struct task_spec *spec)
{
	const struct resources *limits = spec_limits(spec), *reserved = spec_reservations(spec);

	return (struct quota_amount){
		{1, resource_size(limits->nano_cpus, reserved->nano_cpus, q->default_nano_cpus),
		 resource_size(limits->memory, reserved->memory, q->default_memory)}};
}

struct task_quota quota_task_defaults(const struct quota_spec *q, const struct task_spec *spec)
{
	const struct resources *limits = spec_limits(spec);
	struct quota_amount size = quota_task_size(q, spec);

	return (struct task_quota){
		.nano_cpus =
			limits->nano_cpus <= 0 && q->default_nano_cpus ? size.of[QUOTA_CPUS] : 0,
		.memory = limits->memory <= 0 && q->default_memory ? size.of[QUOTA_MEMORY] : 0,
		.pids = limits->pids <= 0 ? q->default_pids : 0};
}

struct quota_text quota_format(int resource, int64_t value)
{
	static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
	int power = value > 0 ? (63 - __builtin_clzll((uint64_t)value)) / 10 : 0;
	struct quota_text ret;

	if (resource == QUOTA_TASKS)
		(void)snprintf(ret.text, sizeof ret.text, "%" PRId64, value);
	else if (resource == QUOTA_CPUS)
		(void)snprintf(ret.text, sizeof ret.text, "%.12g", (double)value / 1e9);
	else
		(void)snprintf(ret.text, sizeof ret.text, "%.5g%s",
			       (double)value / (double)(1ULL << 10 * power), units[power]);
	return ret;
}

const char *quota_unit(int resource, int64_t value)
{
	if (resource == QUOTA_TASKS)
		return value == 1 ? "task" : "tasks";
	if (resource == QUOTA_CPUS)
		return value == 1000000000 ? "CPU" : "CPUs";
	return "of memory";
}
