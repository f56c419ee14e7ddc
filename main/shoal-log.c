/*
 * shoal-log: the shim's helper for log drivers. See runtime/container/shim/log_helper.h.
 */
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>

#include "runtime/container/shim/log_helper.h"
#include "runtime/logging/commands.h"

int main(int argc, char **argv)
{
	(void)prctl(PR_SET_NAME, LOG_HELPER, 0, 0, 0);
	if (argc == 2 && strcmp(argv[1], "forward") == 0)
		return log_forward_main();
	if (argc == 2 && strcmp(argv[1], "compress") == 0)
		return log_compress_main();
	(void)fputs("usage: " LOG_HELPER " forward|compress\nOnly shoal-shim runs this program.\n",
		    stderr);
	return 2;
}
