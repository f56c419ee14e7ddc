/*
 * Command lookup.
 *
 * These functions present the command tables as one list, find commands by name or alias, and
 * suggest an alternative for an unknown command. They do no I/O.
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

/* Iterates over all commands: returns the first for NULL, and NULL after the last. */
const struct command *command_next(const struct command *at);
/* Returns the command with this path or alias, such as "service create", or NULL. */
const struct command *command_find(const char *path);
/*
 * Returns the command that the first one or two of the `n` words name, or NULL. Sets *ret_used to
 * the number of words in its name. `n` must not be 0.
 */
const struct command *command_of_words(size_t n, char **words, size_t *ret_used);

/*
 * Returns the command's name within a group, such as "ls" for `ps` in "container", or NULL if it is
 * not in the group. The group "" has the top-level commands. The result points into the table and
 * ends at a comma or at the end of the string.
 */
const char *command_in_group(const struct command *cmd, const char *group);
bool command_is_group(const char *word);
/* Returns the commands of a group, sorted by their names in it. The caller frees `v`. */
struct command_members command_members(const char *group);

/* Returns what to do instead of a Docker command that Shoal lacks, or NULL for any other path. */
const char *command_instead(const char *path);
/* Returns the most similar command or group, or NULL if none is close. The caller frees it. */
char *command_near(const char *path);
