/*
 * Help output, in the layout of Docker's CLI.
 */
#include "cli/program/help.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/program/find.h"

#define HELP_WIDTH 80

/* The most frequently used commands, which are listed first. */
static const char *const common[] = {"run", "exec", "ps", "images", "logs", "version", "info"};

static int flag_order(const void *a, const void *b)
{
	return strcmp(((const struct flag *)a)->name, ((const struct flag *)b)->name);
}

struct flag *help_flags_sorted(const struct flag *table, size_t n)
{
	struct flag *flags = xmemdup(table, n * sizeof *table);

	qsort(flags, n, sizeof *flags, flag_order);
	return flags;
}

bool help_is_shown(const struct flag *f)
{
	return f->help && f->type != FLAG_ABSENT;
}

char *help_flag_title(const struct flag *f)
{
	static const char *const types[FLAG_ABSENT + 1] = {
		[FLAG_STRING] = "string",     [FLAG_LIST] = "list",   [FLAG_FILTER] = "filter",
		[FLAG_INT] = "int",           [FLAG_UINT] = "uint",   [FLAG_FLOAT] = "float",
		[FLAG_DURATION] = "duration", [FLAG_BYTES] = "bytes", [FLAG_CPUS] = "decimal"};

	return xasprintf("--%s%s%s", f->name, types[f->type] ? " " : "",
			 str_or_empty(types[f->type]));
}

/* Lists only the names. Using one of these flags prints the reason and the alternative. */
static void print_unsupported(FILE *out, const struct flag *flags, size_t n)
{
	size_t column = 0;

	for (size_t i = 0; i < n; i++) {
		size_t width = strlen("  --") + strlen(flags[i].name);

		if (flags[i].type != FLAG_ABSENT)
			continue;
		if (column == 0 || column + width > HELP_WIDTH) {
			(void)fputs(column ? "\n" : "\nUnsupported Docker Flags:\n", out);
			column = 0;
		}
		(void)fprintf(out, "  --%s", flags[i].name);
		column += width;
	}
	if (column)
		(void)fputc('\n', out);
}

static void print_flags(FILE *out, const char *title, const struct flag *table, size_t n)
{
	auto_free struct flag *flags = help_flags_sorted(table, n);
	size_t width = 0;

	for (size_t i = 0; i < n; i++) {
		auto_free char *name = help_is_shown(&flags[i]) ? help_flag_title(&flags[i]) : NULL;

		width = name ? MAX_OF(width, strlen(name)) : width;
	}
	(void)fprintf(out, "\n%s:\n", title);
	for (size_t i = 0; i < n; i++) {
		auto_free char *name = help_is_shown(&flags[i]) ? help_flag_title(&flags[i]) : NULL;
		char letter[8] = "    ";

		if (flags[i].letter)
			(void)snprintf(letter, sizeof letter, "-%c, ", flags[i].letter);
		if (name)
			(void)fprintf(out, "  %s%-*s   %s\n", letter, (int)width, name,
				      flags[i].help);
	}
	print_unsupported(out, flags, n);
}

static void print_line(FILE *out, const char *name, const char *help)
{
	(void)fprintf(out, "  %-11.*s %s\n", (int)strcspn(name, ","), name, help);
}

static void print_groups(FILE *out, const char *title, bool swarm)
{
	(void)fprintf(out, "\n%s:\n", title);
	for (const struct command_group *g = cli_groups; g->name; g++)
		if (g->swarm == swarm)
			print_line(out, g->name, g->help);
}

static bool is_common(const char *name)
{
	for (size_t i = 0; i < ARRAY_LEN(common); i++)
		if (strcmp(common[i], name) == 0)
			return true;
	return false;
}

void help_program(FILE *out)
{
	(void)fprintf(out,
		      "Usage:  shoal [OPTIONS] COMMAND\n\n"
		      "Manage containers on a host and services in a swarm\n\nCommon Commands:\n");
	for (size_t i = 0; i < ARRAY_LEN(common); i++)
		print_line(out, common[i], command_find(common[i])->help);
	print_groups(out, "Management Commands", false);
	print_groups(out, "Swarm Commands", true);
	(void)fprintf(out, "\nCommands:\n");
	for (const struct command *c = command_next(NULL); c; c = command_next(c))
		if (command_in_group(c, "") && !is_common(c->path))
			print_line(out, c->path, c->help);
	print_flags(out, "Global Options", cli_global_flags, cli_global_flag_count);
	(void)fprintf(out, "\nRun 'shoal COMMAND --help' for more information on a command.\n");
}

static void print_members(FILE *out, const char *group)
{
	struct command_members members = command_members(group);

	(void)fprintf(out, "\nCommands:\n");
	LIST_EACH (m, &members)
		print_line(out, m->name, m->command->help);
	free(members.v);
}

void help_group(FILE *out, const char *group)
{
	(void)fprintf(out, "Usage:  shoal %s COMMAND\n", group);
	for (const struct command_group *g = cli_groups; g->name; g++)
		if (strcmp(g->name, group) == 0)
			(void)fprintf(out, "\n%s\n", g->help);
	print_members(out, group);
	(void)fprintf(out, "\nRun 'shoal %s COMMAND --help' for more information on a command.\n",
		      group);
}

void help_usage(FILE *out, const struct command *cmd)
{
	(void)fprintf(out, "Usage:  shoal %s%s%s\n", cmd->path, *cmd->usage ? " " : "", cmd->usage);
}

void help_command(FILE *out, const struct command *cmd)
{
	help_usage(out, cmd);
	(void)fprintf(out, "\n%s\n", cmd->help);
	if (cmd->aliases)
		(void)fprintf(out, "\nAliases:\n  %s\n", cmd->aliases);
	if (cmd->n_flags)
		print_flags(out, "Options", cmd->flags, cmd->n_flags);
}
