/*
 * Command dispatch.
 *
 * This file parses the global flags, finds the command, checks its arguments and reports usage
 * errors.
 */
#include "cli/program/program.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/version.h"
#include "cli/message.h"
#include "cli/program/completion.h"
#include "cli/program/find.h"
#include "cli/program/help.h"
#include "cli/text.h"

/* These are Docker's global flags. --debug and --log-level are accepted and ignored. */
const struct flag cli_global_flags[] = {
	{"config", 0, FLAG_STRING, "Directory of config.json and the contexts (default ~/.docker)"},
	{"context", 'c', FLAG_STRING, "Docker context that names the daemon to connect to"},
	{"debug", 'D', FLAG_BOOL, NULL},
	{"log-level", 'l', FLAG_STRING, NULL},
	{"tls", 0, FLAG_BOOL, "Use TLS without verifying the daemon"},
	{"tlscacert", 0, FLAG_STRING, "Trust only the CAs in this file (default ~/.docker/ca.pem)"},
	{"tlscert", 0, FLAG_STRING, "Client certificate file (default ~/.docker/cert.pem)"},
	{"tlskey", 0, FLAG_STRING, "Client key file (default ~/.docker/key.pem)"},
	{"tlsverify", 0, FLAG_BOOL, "Use TLS and verify the daemon"},
	{"host", 'H', FLAG_STRING,
	 "Daemon to connect to (unix:///path, tcp://host:port or ssh://user@host)"},
	{"version", 'v', FLAG_BOOL, "Print version information and quit"},
};
const size_t cli_global_flag_count = ARRAY_LEN(cli_global_flags);

static int usage_error(struct cli *c, const struct command *cmd, const char *why, int status)
{
	cli_message_lines(c, "%s\n", why);
	help_usage(c->err, cmd);
	cli_message_lines(c, "\nRun 'shoal %s --help' for more information", cmd->path);
	return status;
}

/* Reports an unknown or unsupported command, with an alternative if there is one. */
static int unknown_command(struct cli *c, const char *path, const char *group)
{
	const char *instead = command_instead(path);
	auto_free char *near = instead ? NULL : command_near(path);

	if (instead) {
		cli_message(c, "shoal: 'shoal %s' is not supported: %s", path, instead);
		return 1;
	}
	cli_message_lines(c, "shoal: unknown command: shoal %s\n", path);
	if (near)
		cli_message_lines(c, "Did you mean 'shoal %s'?\n", near);
	cli_message(c, "Run 'shoal %s%s--help' for more information", group, *group ? " " : "");
	return 1;
}

static bool is_help(const char *word)
{
	return strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0;
}

static int no_command(struct cli *c, size_t n, char **words)
{
	auto_free char *two =
		n > 1 && *words[1] != '-' ? xasprintf("%s %s", words[0], words[1]) : NULL;

	if (!command_is_group(words[0]))
		return unknown_command(c, two && command_instead(two) ? two : words[0], "");
	if (n > 1 && !is_help(words[1]))
		return unknown_command(c, two ? two : words[1], words[0]);
	help_group(c->out, words[0]);
	return 0;
}

static int count_error(struct cli *c, const struct command *cmd, size_t n)
{
	auto_free char *why = NULL;
	int want = (int)n < cmd->min_args ? cmd->min_args : cmd->max_args;
	const char *many = want == 1 ? "argument" : "arguments";

	if (cmd->max_args == 0)
		why = xasprintf("shoal: 'shoal %s' accepts no arguments", cmd->path);
	else if (cmd->min_args == cmd->max_args)
		why = xasprintf("shoal: 'shoal %s' requires %d %s", cmd->path, want, many);
	else
		why = xasprintf("shoal: 'shoal %s' requires at %s %d %s", cmd->path,
				(int)n < cmd->min_args ? "least" : "most", want, many);
	return usage_error(c, cmd, why, 1);
}

static int program_run_command(struct cli *c, const struct command *cmd, int argc, char **argv)
{
	struct err e = ERR_INIT;
	struct flags f;
	int status;

	if (flags_parse(cmd->flags, cmd->n_flags, cmd->arguments, argc, argv, &f, &e) < 0)
		return usage_error(c, cmd, e.msg, CLI_DAEMON_FAILED);
	if (f.help) {
		help_command(c->out, cmd);
		status = 0;
	} else if ((int)f.n_args < cmd->min_args ||
		   (cmd->max_args >= 0 && (int)f.n_args > cmd->max_args)) {
		status = count_error(c, cmd, f.n_args);
	} else {
		status = cmd->run(c, &f);
	}
	flags_done(&f);
	return status;
}

/* Treats "shoal help run" like "shoal run --help". */
static int help_of_words(struct cli *c, size_t n, char **words)
{
	const struct command *cmd;
	size_t used;

	if (n == 0) {
		help_program(c->out);
		return 0;
	}
	cmd = command_of_words(n, words, &used);
	if (!cmd)
		return no_command(c, n, words);
	help_command(c->out, cmd);
	return 0;
}

static int run_words(struct cli *c, const struct flags *global)
{
	const struct command *cmd;
	size_t used;

	if (flag_true(global, "version")) {
		(void)fprintf(c->out, "Shoal version %s\n", build_version);
		return 0;
	}
	if (global->help || global->n_args == 0) {
		help_program(c->out);
		return 0;
	}
	if (strcmp(global->args[0], "help") == 0)
		return help_of_words(c, global->n_args - 1, global->args + 1);
	if (strcmp(global->args[0], COMPLETION_COMMAND) == 0)
		return completion_print(c->out, global->n_args - 1, global->args + 1, true);
	cmd = command_of_words(global->n_args, global->args, &used);
	if (!cmd)
		return no_command(c, global->n_args, global->args);
	return program_run_command(c, cmd, (int)(global->n_args - used), global->args + used);
}

int cli_run(int argc, char **argv, FILE *out, FILE *err)
{
	struct cli c = {.out = out, .err = err};
	struct err e = ERR_INIT;
	struct flags global;
	int status;

	if (flags_parse(cli_global_flags, cli_global_flag_count, true, argc - 1, argv + 1, &global,
			&e) < 0) {
		(void)fprintf(err,
			      "%s\n\nUsage:  shoal [OPTIONS] COMMAND [ARG...]\n\n"
			      "Run 'shoal --help' for more information\n",
			      e.msg);
		return CLI_DAEMON_FAILED;
	}
	c.global = &global;
	c.config = flag_text(&global, "config");
	status = run_words(&c, &global);
	http_client_free(c.http);
	if (c.endpoint)
		cli_endpoint_done(c.endpoint);
	free(c.endpoint);
	flags_done(&global);
	if (fflush(out) != 0 && status == 0) {
		(void)fprintf(err, "cannot write the output: %s\n", strerror(errno));
		status = 1;
	}
	return status;
}

int cli_main(int argc, char **argv)
{
	return cli_run(argc, argv, stdout, stderr);
}
