/*
 * Tests that net_port_name_user() finds a port's process, and gives up at its limit.
 */
#include "unit/net/place.h"

#include <sys/wait.h>

#include "base/limits/network/network.h"
#include "net/bridge/publish.h"

#define FILES 900 /* open descriptors in each bystander */

/* Forks a process that holds copies of our descriptors until the pipe is closed. */
static pid_t bystander(const int until[2])
{
	pid_t pid = fork();
	char byte;

	if (pid == 0) {
		close(until[1]);
		_exit((int)read(until[0], &byte, 1));
	}
	assert_true(pid > 0);
	return pid;
}

static bool is_named(const struct place *p, const struct net_port *port)
{
	struct err e = ERR_INIT;

	(void)err_set(&e, -EADDRINUSE, "taken");
	net_port_name_user(&p->h, port, &e);
	return strstr(e.msg, "(pid ") != NULL;
}

static void the_search_ends(void **state)
{
	struct net_port port = {.protocol = NET_PORT_UDP, .host_ip = NET_PORT_ANY6};
	struct place p = place_new();
	struct err e = ERR_INIT;
	int until[2], files[FILES], held = -1;
	bool named, last;
	pid_t first;

	assert_int_equal(pipe(until), 0);
	assert_ok(net_port_hold(&p.h, &port, &held, &e), &e);
	assert_true(is_named(&p, &port));
	close(held);
	for (int i = 0; i < FILES; i++)
		files[i] = dup(until[0]);
	first = bystander(until);
	for (int i = 0; i < LIMIT_PORT_USER_STEPS / FILES; i++)
		(void)bystander(until);
	assert_ok(net_port_hold(&p.h, &port, &held, &e), &e);
	last = bystander(until) > first; /* false if PIDs have wrapped around */
	close(held);
	named = is_named(&p, &port);
	for (int i = 0; i < FILES; i++)
		close(files[i]);
	close(until[0]);
	close(until[1]);
	while (wait(NULL) > 0)
		;
	assert_false(last && named);
	place_done(&p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(the_search_ends)};
	int rc;

	if (!world_begin())
		return SKIP_TESTS(tests, NEEDS_PRIVILEGES);
	rc = RUN_TESTS(tests);
	world_end();
	return rc;
}
