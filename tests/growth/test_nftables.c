/*
 * The work of libnftables for a change of one service. It must not read the other services back.
 */
#include "growth/work.h"
#include "unit/net/world.h"

#include "net/balance/mesh.h"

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
	assert_ok(net_mesh_change(&h, &m, &one, &e), &e); /* this also reuses freed memory */
	one = (struct net_change){.was = one.is, .is = one.was};
	work_begin();
	assert_ok(net_mesh_change(&h, &m, &one, &e), &e);
	work = work_end();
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

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {TEST(a_change_of_one_service_is_constant)};
	int rc;

	work_run_counted(argv);
	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
