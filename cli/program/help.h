/*
 * The output of --help for the program, a group of commands or one command.
 *
 * The reference generator and shell completion share the functions that describe flags.
 */
#pragma once

#include "cli/program/program.h"

void help_program(FILE *out);
void help_group(FILE *out, const char *group);
/* Prints only the usage line. */
void help_usage(FILE *out, const struct command *cmd);
void help_command(FILE *out, const struct command *cmd);

/* Returns a copy of the table, sorted by name. The caller frees it. */
struct flag *help_flags_sorted(const struct flag *table, size_t n);
/* Returns whether the flag is listed among the options, as opposed to ignored or unsupported. */
bool help_is_shown(const struct flag *f);
/* Returns the flag with the type of its value, as in "--name string". The caller frees it. */
char *help_flag_title(const struct flag *f);
