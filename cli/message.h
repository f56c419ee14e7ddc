/*
 * Warnings, errors and notes on standard error.
 *
 * They often quote text that another person has stored, so all are printed by this file, which
 * escapes control characters as text_plain() does.
 */
#pragma once

#include "cli/cli.h"

/* Prints one line. The format has no final newline, and any other one is escaped. */
void cli_message(const struct cli *c, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Does the same, but keeps newlines and tabs. */
void cli_message_lines(const struct cli *c, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
