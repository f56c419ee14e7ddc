/*
 * The tables of commands as one: finding by name, and what to say when nothing is found. Pure.
 */
#pragma once

#include "cli/program/program.h"

/* A first word that several commands share, such as "service". */
struct command_group {
	const char *name;
	const char *help;
	bool swarm; /* --help lists it under "Swarm Commands" */
};
/* Ends with a row whose name is NULL. */
extern const struct command_group cli_groups[];

/* Docker commands that Shoal does not have. */
struct unsupported_command {
	const char *paths;   /* comma-separated */
	const char *instead; /* what to do instead */
};
/* Ends with a row whose paths are NULL. */
extern const struct unsupported_command cli_unsupported_commands[];

struct command_member {
	const char *name; /* as returned by command_in_group() */
	const struct command *command;
};
struct command_members {
	struct command_member *v;
	size_t n;
};

/* The command after `at`, in the help's order; the first for NULL, NULL after the last. */
const struct command *command_next(const struct command *at);
/* By its path ("service create") or another of its names. */
const struct command *command_find(const char *path);
/* The command that the first words name, and how many of them do. */
const struct command *command_of_words(size_t n, char **words, size_t *ret_used);

/*
 * What the command is called in the group: "ls" for `ps` in "container"; its path for "". NULL when
 * it is not of the group. Lent, up to the next comma.
 */
const char *command_in_group(const struct command *cmd, const char *group);
bool command_is_group(const char *word);
/* Returns the commands of a group, sorted by their names in it. The caller frees `v`. */
struct command_members command_members(const char *group);

/* What serves instead of a command of docker's that no daemon of ours does; NULL for others. */
const char *command_instead(const char *path);
/* The path that was meant by one that nothing has, as far as can be guessed. Free with free(). */
char *command_near(const char *path);
