/*
 * Reading passwords and keys from standard input. See prompt.h.
 */
#include "cli/prompt.h"

#include <signal.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/limits/daemon.h"
#include "base/text/encoding.h"
#include "base/text/lines.h"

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
	encoding_decode(&line);
	buf_cut(&line, text_length_without_end(buf_text(&line), line.len));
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

int prompt_value(struct cli *c, const char *prompt, struct buf *ret, struct err *e)
{
	char *line = prompt && isatty(STDIN_FILENO) ? prompt_hidden(c, prompt) : prompt_read(false);

	*ret = BUF_SECRET(strlen(line) + 1);
	(void)buf_adds(ret, line);
	mem_burn(line, strlen(line));
	return text_value_read("standard input", ret, e);
}
