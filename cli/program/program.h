/*
 * The entry point of the `shoal` command, and the type of its command tables.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "cli/endpoint.h"

struct command {
	const char *path;    /* such as "service create" */
	const char *aliases; /* comma-separated alternative paths, or NULL */
	const char *usage;   /* what follows the path in the usage line */
	const char *help;
	int (*run)(struct cli *c, const struct flags *f);
	const struct flag *flags;
	size_t n_flags;
	int min_args;
	int max_args;   /* -1 for no limit */
	bool arguments; /* flags end at the first argument; the rest is the container's command */
};

struct command_set {
	const struct command *v;
	size_t n;
};
/* Defined in the files commands*.c. */
extern const struct command_set cli_engine_commands, cli_swarm_commands, cli_stack_commands,
	cli_access_commands;
/* The flags that come before the command. */
extern const struct flag cli_global_flags[];
extern const size_t cli_global_flag_count;

/* Parses the command line and runs the command. Returns the exit status. */
int cli_main(int argc, char **argv);
/* Like cli_main(), but writes to the given streams. */
int cli_run(int argc, char **argv, FILE *out, FILE *err);
