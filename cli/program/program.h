/*
 * The program around the commands: their tables, and the command line that chooses one of them.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

#include "cli/cli.h"

#define CLI_HOST_DEFAULT "unix:///run/shoal/shoal.sock"

struct command {
	const char *path;    /* "service create" */
	const char *aliases; /* other paths, separated by commas; NULL: none */
	const char *usage;   /* what follows the path in the usage line */
	const char *help;
	int (*run)(struct cli *c, const struct flags *f);
	const struct flag *flags;
	size_t n_flags;
	int min_args;
	int max_args;   /* -1: unbounded */
	bool arguments; /* flags end at the first argument: what follows is a container's command */
};

struct command_set {
	const struct command *v;
	size_t n;
};
/* The tables, in the order in which the help shows them; commands_engine.c and commands.c. */
extern const struct command_set cli_engine_commands, cli_swarm_commands;
/* The flags that come before the command. */
extern const struct flag cli_global_flags[];
extern const size_t cli_global_flag_count;

/* Reads the command line and runs the command. Returns the exit status. */
int cli_main(int argc, char **argv);
/* The same with streams of the caller's. */
int cli_run(int argc, char **argv, FILE *out, FILE *err);
