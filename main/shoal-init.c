/*
 * shoal-init: a minimal init process for containers.
 *
 * It is PID 1 in containers that set HostConfig.Init or ContainerSpec.Init, where it is mounted as
 * /sbin/docker-init. It starts the container's command, forwards signals to it, reaps orphans, and
 * exits with the command's status. It must run in any image, so it uses only libc and is linked
 * statically.
 */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define CODE_SIGNAL 128 /* plus the signal number, as in a shell */
#define CODE_NOT_FOUND 127
#define CODE_NOT_EXECUTABLE 126

/* These signals report a fault in this process, so they are not forwarded. */
static const int own[] = {SIGFPE, SIGILL, SIGSEGV, SIGBUS, SIGABRT, SIGTRAP, SIGSYS};
/* These signals would stop a background process that uses the terminal. */
static const int terminal[] = {SIGTTIN, SIGTTOU};

#define EACH(i, list) for (size_t i = 0; i < sizeof(list) / sizeof *(list); i++)

/* Creates a foreground process group, so that terminal signals reach the command's children too. */
static void become_foreground(void)
{
	if (setpgid(0, 0) == 0)
		(void)tcsetpgrp(STDIN_FILENO, getpgrp()); /* fails harmlessly without a terminal */
}

_Noreturn static void program(char **argv, const sigset_t *before)
{
	int failed;

	become_foreground();
	EACH(i, terminal)
	(void)signal(terminal[i], SIG_DFL);
	(void)sigprocmask(SIG_SETMASK, before, NULL);
	(void)execvp(argv[0], argv);
	failed = errno;
	(void)fprintf(stderr, "docker-init: cannot execute %s: %s\n", argv[0], strerror(failed));
	_exit(failed == ENOENT ? CODE_NOT_FOUND : CODE_NOT_EXECUTABLE);
}

/* Reaps all exited children. Returns the exit code of `child` if it was one of them, or else -1. */
static int init_reap(pid_t child)
{
	int status, code = -1;
	pid_t pid;

	while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
		if (pid == child)
			code = WIFEXITED(status) ? WEXITSTATUS(status)
						 : CODE_SIGNAL + WTERMSIG(status);
	return code;
}

int main(int argc, char **argv)
{
	sigset_t all, before;
	pid_t child;
	int code = -1;

	if (argc > 1 && strcmp(argv[1], "--") == 0)
		argv++, argc--;
	if (argc < 2) {
		(void)fprintf(stderr, "Usage: docker-init [--] PROGRAM [ARGUMENT...]\n");
		return CODE_NOT_FOUND;
	}
	(void)sigfillset(&all);
	EACH(i, own)
	(void)sigdelset(&all, own[i]);
	EACH(i, terminal)
	{
		(void)sigdelset(&all, terminal[i]);
		(void)signal(terminal[i], SIG_IGN);
	}
	(void)sigprocmask(SIG_SETMASK, &all, &before);
	child = fork();
	if (child < 0) {
		perror("docker-init: fork");
		return CODE_NOT_EXECUTABLE;
	}
	if (child == 0)
		program(argv + 1, &before);
	while (code < 0) {
		int number = sigwaitinfo(&all, NULL);

		if (number == SIGCHLD)
			code = init_reap(child);
		else if (number > 0)
			(void)kill(child, number);
	}
	return code;
}
