/*
 * Signal handling with a self-pipe. See signals.h.
 */
#include "cli/container/signals.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <termios.h>
#include <unistd.h>

#include "base/mem.h"

#define SIGNALS_BEFORE_EXIT 3 /* exit after this many SIGINTs or SIGTERMs */

/* The signals that docker forwards, except those that stop a background job. */
static const int passed[] = {SIGHUP,  SIGINT,  SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2,  SIGCONT,
			     SIGALRM, SIGPROF, SIGIO,   SIGPWR,  SIGTSTP, SIGVTALRM};
static const int ending[] = {SIGHUP, SIGINT, SIGTERM};

/* State shared with the signal handler. */
static struct {
	int pipe[2];
	bool pass;
	volatile sig_atomic_t received; /* number of SIGINTs and SIGTERMs received */
	bool raw;
	struct termios terminal;
	sigset_t taken;
	struct sigaction before[SIGSYS + 1];
} now = {.pipe = {-1, -1}};

static void terminal_restore(void)
{
	if (now.raw)
		(void)tcsetattr(STDIN_FILENO, TCSANOW, &now.terminal);
	now.raw = false;
}

static void signals_leave(int number)
{
	static const char text[] =
		"\n"
		"got 3 SIGTERM/SIGINTs, forcefully exiting; the container may still be running\n";

	terminal_restore();
	if (!now.pass)
		_exit(128 + number);
	(void)!write(STDERR_FILENO, text, sizeof text - 1);
	_exit(1);
}

static void signals_on_signal(int number)
{
	int kept = errno;
	uint8_t byte = (uint8_t)number;

	if (!now.pass && number != SIGWINCH)
		signals_leave(number);
	if ((number == SIGINT || number == SIGTERM) && ++now.received >= SIGNALS_BEFORE_EXIT)
		signals_leave(number);
	(void)!write(now.pipe[1], &byte, 1); /* if the pipe is full, drop the signal */
	errno = kept;
}

static void signals_take(int number)
{
	struct sigaction action = {.sa_handler = signals_on_signal, .sa_flags = SA_RESTART};

	if (sigaction(number, &action, &now.before[number]) == 0)
		sigaddset(&now.taken, number);
}

static void terminal_raw(void)
{
	struct termios raw;

	if (tcgetattr(STDIN_FILENO, &now.terminal) < 0)
		return;
	raw = now.terminal;
	cfmakeraw(&raw);
	now.raw = tcsetattr(STDIN_FILENO, TCSANOW, &raw) == 0;
}

int signals_open(const struct signals_request *w, int *ret_fd, struct err *e)
{
	const int *wanted = w->pass ? passed : ending;
	size_t n = w->pass ? ARRAY_LEN(passed) : ARRAY_LEN(ending);

	if (pipe2(now.pipe, O_CLOEXEC | O_NONBLOCK) < 0)
		return err_sys(e, "cannot create the signal pipe");
	now.pass = w->pass;
	now.received = 0;
	sigemptyset(&now.taken);
	if (w->terminal)
		terminal_raw();
	for (size_t i = 0; i < n && !w->handled; i++)
		signals_take(wanted[i]);
	signals_take(SIGWINCH);
	*ret_fd = now.pipe[0];
	return 0;
}

int signals_next(void)
{
	uint8_t byte;

	return read(now.pipe[0], &byte, 1) == 1 ? byte : 0;
}

void signals_close(void)
{
	if (now.pipe[0] < 0)
		return;
	for (int i = 1; i < (int)ARRAY_LEN(now.before); i++)
		if (sigismember(&now.taken, i) == 1)
			(void)sigaction(i, &now.before[i], NULL);
	terminal_restore();
	close(TAKE_FD(now.pipe[0]));
	close(TAKE_FD(now.pipe[1]));
}
