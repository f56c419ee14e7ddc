/*
 * shoal-shim: the parent process of one container, implemented in runtime/container/shim/shim.c.
 */
#include <stdio.h>
#include <string.h>

#include "base/version.h"
#include "runtime/container/jail/jail.h"
#include "runtime/container/jail/jail_tool.h"
#include "runtime/container/shim/shim.h"
#include "runtime/container/shim/shim_unit.h"

int main(int argc, char **argv)
{
	if (argc == 2 && strcmp(argv[1], "--version") == 0) {
		printf("shoal-shim %s\n", build_version);
		return 0;
	}
	if (argc > 2 && strcmp(argv[1], JAIL_OPTION) == 0) {
		shim_unit_join();
		return jail_main(argv + 2);
	}
	if (argc > 2 && strcmp(argv[1], JAIL_TOOL_OPTION) == 0)
		return jail_tool_main(argv + 2);
	if (argc > 2 && strcmp(argv[1], JAIL_RELAY_OPTION) == 0)
		return jail_relay_main();
	if (argc == 3 && strcmp(argv[1], JAIL_UNPOLL_OPTION) == 0)
		return jail_unpoll_main(argv[2]);
	return shim_main(argc, argv);
}
