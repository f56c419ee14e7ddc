/*
 * The work of nft for a change of one service. It must not read the other services back.
 */
#include "growth/work.h"
#include "unit/net/world.h"

#include <glob.h>

#include "net/balance/mesh.h"
#include "net/firewall/nft.h"

#define SMALL 30u
#define LARGE (SMALL * WORK_GROWTH)

/* Returns a service with one local task. It has elements in hash maps and in an interval set. */
static struct net_service *service_new(unsigned number)
{
	const struct net_ip task = {AF_INET, {172, 18, (uint8_t)(number >> 8), (uint8_t)number}};
	struct net_service *s = xcalloc(1, sizeof *s);

	*s = (struct net_service){.family = AF_INET, .number = number};
	*LIST_ADD(&s->on) = (struct net_prefix){.ip.family = AF_INET};
	*LIST_ADD(&s->ports) =
		(struct net_service_port){.published = (uint16_t)(1000 + number), .target = 80};
	*LIST_ADD(&s->tasks) = (struct net_backend){.ip = task, .weight = 1, .here = true};
	*LIST_ADD(&s->nodes) =
		(struct net_backend){.ip = net_mesh_pair(AF_INET, 1, 1), .weight = 1, .here = true};
	*LIST_ADD(&s->attached) = (struct net_task_subnet){task, prefix_of("10.0.1.0/24")};
	return s;
}

/* Makes each further nft run under callgrind, as a child so that it is not ended at its commit. */
static void nft_count_begin(void)
{
	auto_free char *nft = nft_program(), *path = xasprintf("%s/nft", world_dir);
	auto_free char *text = xasprintf(
		"#!/bin/sh\nvalgrind --tool=callgrind --quiet --vgdb=no --collect-systime=yes "
		"--callgrind-out-file=%s/profile.%%p %s \"$@\"\n",
		world_dir, nft);

	assert_int_equal(file_write_unsynced(AT_FDCWD, path, text, strlen(text), 0755), 0);
}

static struct work nft_count_end(void)
{
	auto_free char *pattern = xasprintf("%s/profile.*", world_dir);
	auto_free char *path = xasprintf("%s/nft", world_dir);
	struct work work = {0};
	glob_t profiles;

	assert_int_equal(unlink(path), 0);
	assert_int_equal(glob(pattern, 0, NULL, &profiles), 0);
	for (size_t i = 0; i < profiles.gl_pathc; i++) {
		work_add_profile(&work, profiles.gl_pathv[i]);
		assert_int_equal(unlink(profiles.gl_pathv[i]), 0);
	}
	globfree(&profiles);
	return work;
}

static struct work service_replaced_among(unsigned n)
{
	const struct net_host h = {.netns_fd = world_netns(), .tag = "t", .netns_dir = world_dir};
	const struct net_mesh m = {.number = 1, .data_ip = ip_of("127.0.0.1")};
	const struct net_overlay o = {
		.id = NET_MESH, .vni = NET_MESH_VNI, .data_ip = m.data_ip, .mtu = 1450};
	struct net_change all = {.whole = true}, one;
	struct err e = ERR_INIT;
	struct work work;

	for (unsigned i = 0; i <= n; i++)
		*LIST_ADD(&all.is) = service_new(i);
	one = (struct net_change){.was = {all.is.v, 1}, .is = {all.is.v + n, 1}};
	all.is.n = n;
	assert_ok(net_overlay_create(&h, &o, NULL, NULL, &e), &e);
	assert_ok(net_mesh_change(&h, &m, &all, &e), &e);
	nft_count_begin();
	assert_ok(net_mesh_change(&h, &m, &one, &e), &e);
	work = nft_count_end();
	assert_ok(net_mesh_remove(&h, &e), &e);
	for (unsigned i = 0; i <= n; i++)
		net_service_free(all.is.v[i]);
	free(all.is.v);
	close(h.netns_fd);
	return work;
}

static void a_change_of_one_service_is_constant(void **state)
{
	assert_work_constant(service_replaced_among(SMALL), service_replaced_among(LARGE));
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(a_change_of_one_service_is_constant)};
	auto_free char *path = NULL;
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	path = xasprintf("%s:%s", world_dir, str_or_empty(getenv("PATH")));
	setenv("PATH", path, 1);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
