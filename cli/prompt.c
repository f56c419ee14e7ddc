/*
 * Reading passwords and keys from standard input. See prompt.h.
 */
#include "cli/prompt.h"

#include <signal.h>
#include <termios.h>
#include <unistd.h>

#include "base/limits/daemon.h"

static struct termios before_prompt;

static void prompt_on_interrupt(int number)
{
	(void)tcsetattr(STDIN_FILENO, TCSANOW, &before_prompt);
	_exit(128 + number);
}

char *prompt_read(bool whole)
{
	struct buf line = BUF_SECRET(LIMIT_FILE_SMALL);
	char c;

	while (read(STDIN_FILENO, &c, 1) == 1 && (whole || c != '\n'))
		(void)buf_addc(&line, c);
	if (line.len && line.p[line.len - 1] == '\n')
		buf_cut(&line, line.len - 1);
	if (line.len && line.p[line.len - 1] == '\r')
		buf_cut(&line, line.len - 1);
	return buf_take(&line);
}

char *prompt_hidden(struct cli *c, const char *prompt)
{
	struct sigaction action = {.sa_handler = prompt_on_interrupt}, before;
	struct termios quiet;
	char *ret;

	(void)tcgetattr(STDIN_FILENO, &before_prompt);
	quiet = before_prompt;
	quiet.c_lflag &= ~(tcflag_t)ECHO;
	(void)sigaction(SIGINT, &action, &before);
	(void)tcsetattr(STDIN_FILENO, TCSANOW, &quiet);
	(void)fputs(prompt, c->out);
	(void)fflush(c->out);
	ret = prompt_read(false);
	(void)fputc('\n', c->out);
	(void)tcsetattr(STDIN_FILENO, TCSANOW, &before_prompt);
	(void)sigaction(SIGINT, &before, NULL);
	return ret;
}
