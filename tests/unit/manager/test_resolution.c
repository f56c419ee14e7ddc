/*
 * Tests of tag resolution: which image a tag resolves to, and the timeouts.
 */
#include "unit/test.h"

#include <string.h>

#include "base/limits/swarm/share.h"
#include "base/mem.h"
#include "manager/share/resolution.h"

#define HEX_63 "000000000000000000000000000000000000000000000000000000000000000"
#define A ((char *)"sha256:" HEX_63 "a")
#define B ((char *)"sha256:" HEX_63 "b")
#define DIGEST ((char *)"sha256:" HEX_63 "d")
#define AMD64 ((char *)"linux/amd64")

#define auto_resolution CLEANUP(resolution_done) struct resolution

static unsigned inspections;

static void list_nodes(struct resolution *r, bool managers, struct idset *ret)
{
	(void)r;
	(void)idset_add(ret, managers ? "m1" : "w1");
	(void)idset_add(ret, managers ? "m2" : "w2");
}

static void count_requests(struct resolution *r, enum share_kind kind, const char *node,
			   const char *task)
{
	(void)r;
	(void)node;
	(void)task;
	inspections += kind == SHARE_INSPECT;
}

static struct resolution fresh(void)
{
	static const struct resolution_ops ops = {.nodes = list_nodes, .query = count_requests};

	inspections = 0;
	return (struct resolution){.ops = &ops, .leader = "m1", .platform = xstrdup(AMD64)};
}

static bool respond(struct resolution *r, const char *node, struct share_report found)
{
	found.node = (char *)(uintptr_t)node;
	(void)resolution_step(r, 0);
	resolution_report(r, &found, node[0] == 'm');
	return resolution_step(r, 0);
}

static bool has(struct resolution *r, const char *node, char *id, char *digest, int64_t tagged_ns)
{
	struct image_pin image = {
		.platform = AMD64, .id = id, .digest = digest, .tagged_ns = tagged_ns};

	return respond(r, node, (struct share_report){.image = &image});
}

static bool lacks(struct resolution *r, const char *node)
{
	return respond(r, node, (struct share_report){0});
}

static bool registry_has(struct resolution *r, const char *node)
{
	struct image_pin image = {.digest = DIGEST};

	return respond(r, node, (struct share_report){.at_registry = true, .image = &image});
}

static bool registry_fails(struct resolution *r, enum share_registry why)
{
	return respond(r, "m1", (struct share_report){.at_registry = true, .registry = why});
}

static void managers_lack(struct resolution *r)
{
	assert_false(lacks(r, "m1"));
	assert_false(lacks(r, "m2"));
}

static void the_last_load_on_a_manager_wins_without_the_registry(void **state)
{
	auto_resolution r = fresh();

	assert_false(has(&r, "m1", B, NULL, 1));
	assert_true(has(&r, "m2", A, NULL, 2));
	assert_string_equal(r.result->id, A);
	assert_string_equal(r.result->platform, AMD64);
	assert_int_equal(inspections, 0);
}

static void an_image_for_another_platform_does_not_count(void **state)
{
	struct image_pin arm = {.platform = (char *)"linux/arm64", .id = B, .tagged_ns = 9};
	auto_free char *uname = image_pin_platform("linux", "aarch64");
	auto_resolution r = fresh();

	assert_string_equal(uname, arm.platform);
	assert_false(respond(&r, "m1", (struct share_report){.image = &arm}));
	assert_true(has(&r, "m2", A, NULL, 1));
	assert_string_equal(r.result->id, A);
}

static void the_registry_outranks_a_pulled_image_until_it_times_out(void **state)
{
	auto_resolution r = fresh(), silent = fresh();

	assert_false(has(&r, "m1", A, B, 1) || lacks(&r, "m2"));
	assert_false(registry_has(&r, "w1")); /* this node was not queried */
	assert_true(registry_has(&r, "m1"));
	assert_string_equal(r.result->digest, DIGEST);
	assert_null(r.result->platform);

	assert_false(has(&silent, "m1", A, B, 1) || lacks(&silent, "m2"));
	assert_false(resolution_step(&silent, LIMIT_SHARE_REGISTRY_MS - 1));
	assert_true(resolution_step(&silent, LIMIT_SHARE_REGISTRY_MS));
	assert_string_equal(silent.result->id, A);
}

static void a_slow_registry_is_awaited_if_no_node_has_the_tag(void **state)
{
	auto_resolution r = fresh();

	managers_lack(&r);
	assert_false(resolution_step(&r, LIMIT_SHARE_REGISTRY_MS));
	assert_false(resolution_step(&r, LIMIT_SHARE_RESOLVE_MS - 1));
	assert_true(resolution_step(&r, LIMIT_SHARE_RESOLVE_MS));
	assert_null(r.result);
}

static void a_manager_that_responds_late_still_counts(void **state)
{
	auto_resolution r = fresh();
	struct image_pin image = {.platform = AMD64, .id = A, .tagged_ns = 1};
	const uint64_t later = LIMIT_SHARE_LOOKUP_MS + LIMIT_SHARE_REGISTRY_MS;

	assert_false(lacks(&r, "m1") || resolution_step(&r, LIMIT_SHARE_LOOKUP_MS));
	resolution_report(&r, &(struct share_report){.node = (char *)"m2", .image = &image}, true);
	assert_true(resolution_step(&r, later));
	assert_string_equal(r.result->id, A);
}

static void a_load_on_a_worker_outranks_a_copy_on_a_manager(void **state)
{
	auto_resolution r = fresh();

	assert_false(has(&r, "m1", B, NULL, 0) || lacks(&r, "m2"));
	assert_false(registry_fails(&r, SHARE_REGISTRY_REFUSED) || has(&r, "w1", A, NULL, 1));
	assert_true(lacks(&r, "w2"));
	assert_string_equal(r.result->id, A);
}

static void a_busy_registry_leaves_the_tag_only_to_nodes_that_run_it(void **state)
{
	auto_resolution r = fresh();

	(void)idset_add(&r.waiting, "w2");
	managers_lack(&r);
	assert_false(registry_fails(&r, SHARE_REGISTRY_BUSY) || has(&r, "w1", B, NULL, 2));
	assert_true(has(&r, "w2", A, NULL, 1));
	assert_string_equal(r.result->id, A);
}

static void an_older_image_does_not_replace_the_previous_one(void **state)
{
	auto_resolution r = fresh();

	r.previous = table_dup(&image_pin_table, &(struct image_pin){.id = B, .tagged_ns = 5});
	assert_false(has(&r, "m1", A, NULL, 4) || lacks(&r, "m2"));
	assert_false(registry_fails(&r, SHARE_REGISTRY_UNREACHABLE) || lacks(&r, "w1"));
	assert_true(has(&r, "w2", A, NULL, 0));
	assert_string_equal(r.result->id, B);
	assert_false(resolution_moved(&r));
}

static struct resolution rolled_back_from(char *id, char *digest)
{
	struct resolution r = fresh();

	r.previous = table_dup(&image_pin_table, &(struct image_pin){.id = A, .tagged_ns = 1});
	table_copy(&image_pin_table, LIST_ADD(&r.rejected.all),
		   &(struct image_pin){.id = id, .digest = digest, .tagged_ns = 5});
	return r;
}

static void a_rejected_build_returns_only_if_it_is_tagged_again(void **state)
{
	auto_resolution kept = rolled_back_from(B, NULL), asked = rolled_back_from(B, NULL);
	auto_resolution remote = rolled_back_from(NULL, DIGEST),
			fixed = rolled_back_from(DIGEST, NULL);

	assert_true(!has(&kept, "m1", B, NULL, 5) && lacks(&kept, "m2"));
	assert_true(kept.withheld && !resolution_moved(&kept));
	assert_string_equal(kept.result->id, A);
	assert_true(!has(&asked, "m1", B, NULL, 6) && lacks(&asked, "m2"));
	assert_true(resolution_moved(&asked));
	managers_lack(&remote);
	assert_true(registry_has(&remote, "m1"));
	assert_string_equal(remote.result->id, A);
	/* Another build counts even if it was loaded before the rollback. */
	assert_true(!has(&fixed, "m1", B, NULL, 4) && lacks(&fixed, "m2"));
	assert_true(resolution_moved(&fixed));
}

static void pushing_the_pinned_image_does_not_move_the_tag(void **state)
{
	auto_resolution same = fresh(), other = fresh();

	same.previous = table_dup(&image_pin_table, &(struct image_pin){.id = A, .tagged_ns = 1});
	other.previous = table_dup(&image_pin_table, same.previous);
	assert_false(has(&same, "m1", A, DIGEST, 2) || lacks(&same, "m2"));
	assert_true(registry_has(&same, "m1"));
	assert_false(resolution_moved(&same));
	assert_false(has(&other, "m1", A, B, 2) || lacks(&other, "m2"));
	assert_true(registry_has(&other, "m1"));
	assert_true(resolution_moved(&other));
}

static void a_task_from_before_the_upgrade_decides(void **state)
{
	struct image_pin image = {.platform = AMD64, .id = A};
	auto_resolution r = fresh();

	r.task = xstrdup("task");
	r.task_node = xstrdup("w1");
	assert_true(respond(&r, "w1", (struct share_report){.task = r.task, .image = &image}));
	assert_string_equal(r.result->id, A);
}

static void a_malformed_id_is_ignored(void **state)
{
	auto_resolution r = fresh();

	r.managers_only = true;
	assert_false(has(&r, "m1", (char *)"busybox", NULL, 1));
	assert_true(lacks(&r, "m2"));
	assert_null(r.result);
	assert_int_equal(inspections, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_last_load_on_a_manager_wins_without_the_registry),
		TEST(an_image_for_another_platform_does_not_count),
		TEST(the_registry_outranks_a_pulled_image_until_it_times_out),
		TEST(a_slow_registry_is_awaited_if_no_node_has_the_tag),
		TEST(a_manager_that_responds_late_still_counts),
		TEST(a_load_on_a_worker_outranks_a_copy_on_a_manager),
		TEST(a_busy_registry_leaves_the_tag_only_to_nodes_that_run_it),
		TEST(an_older_image_does_not_replace_the_previous_one),
		TEST(pushing_the_pinned_image_does_not_move_the_tag),
		TEST(a_rejected_build_returns_only_if_it_is_tagged_again),
		TEST(a_task_from_before_the_upgrade_decides),
		TEST(a_malformed_id_is_ignored),
	};

	return RUN_TESTS(tests);
}
