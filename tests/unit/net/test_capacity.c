/*
 * Tests the neighbour tables' limits against a substitute for /proc/sys/net.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <sys/socket.h>

#include "base/file.h"
#include "base/mem.h"
#include "net/kernel/capacity.h"

static void limits_are_raised_but_never_lowered(void **state)
{
	static const char *const before[] = {"128\n", "512\n",   "1024\n",
					     "128\n", "99999\n", "99999\n"};
	static const char *const after[] = {"8192\n", "49152\n", "65536\n",
					    "8192\n", "99999\n", "99999\n"};
	char dir[] = "/tmp/shoal-capacity-XXXXXX", *paths[6];

	assert_non_null(mkdtemp(dir));
	assert_int_equal(net_neighbour_limits_raise(dir), 0); /* as in another namespace */
	for (int i = 0; i < 6; i++) {
		auto_free char *table = xasprintf("%s/ipv%d/neigh/default", dir, i < 3 ? 4 : 6);

		paths[i] = xasprintf("%s/gc_thresh%d", table, i % 3 + 1);
		assert_int_equal(dir_make(table, 0700, NULL), 0);
		assert_int_equal(
			file_write_unsynced(AT_FDCWD, paths[i], before[i], strlen(before[i]), 0600),
			0);
	}
	assert_int_equal(net_neighbour_limits_raise(dir), 4);
	assert_int_equal(net_neighbour_limits_raise(dir), 0);
	for (int i = 0; i < 6; i++) {
		auto_buf text = BUF_INIT(32);

		assert_int_equal(file_read_at(AT_FDCWD, paths[i], &text), 0);
		assert_string_equal(buf_text(&text), after[i]);
		free(paths[i]);
	}
	assert_int_equal(dir_remove(AT_FDCWD, dir, NULL), 0);
}

static void a_nearly_full_table_is_reported(void **state)
{
	struct strs warnings = {0};

	assert_true(net_neighbour_usage(AF_INET).limit > 0);
	net_neighbour_warn(AF_INET, (struct net_neighbour_usage){700, 1024}, &warnings);
	net_neighbour_warn(AF_INET, (struct net_neighbour_usage){0, 0}, &warnings);
	net_neighbour_warn(AF_INET6, (struct net_neighbour_usage){800, 1024}, &warnings);
	assert_int_equal(warnings.n, 1);
	assert_non_null(strstr(warnings.v[0], "net.ipv6.neigh.default.gc_thresh2"));
	strs_done(&warnings);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(limits_are_raised_but_never_lowered),
					   TEST(a_nearly_full_table_is_reported)};

	return RUN_TESTS(tests);
}
