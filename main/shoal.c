/*
 * shoal: the command-line client, which is implemented in cli.
 *
 * It talks to the daemon only over HTTP and needs no privilege other than access to the socket.
 */
#include "cli/program/program.h"

int main(int argc, char **argv)
{
	return cli_main(argc, argv);
}
