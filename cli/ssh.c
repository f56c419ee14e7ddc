/*
 * Reaching a daemon or a host through SSH. See ssh.h.
 */
#include "cli/ssh.h"

#include <ctype.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/addr.h"
#include "base/buf.h"
#include "base/limits/daemon.h"
#include "base/spawn.h"
#include "base/table/table.h"

#define EXIT_NOT_FOUND 127  /* of the server's shell, if it has no such command */
#define EXIT_SSH_FAILED 255 /* of ssh itself */

static int ssh_invalid(const char *url, const char *why, struct err *e)
{
	return err_set(e, -EINVAL,
		       "cannot use %s as the daemon's address: %s; write "
		       "ssh://[USER@]HOST[:PORT][/SOCKET]",
		       url, why);
}

/* Adds the command for the server's shell, with the socket's path quoted. */
static void ssh_command_add(const char *path, struct strs *argv)
{
	auto_buf command = BUF_INIT(4 * strlen(path) + 64);

	(void)buf_adds(&command, "shoal ");
	if (path[strspn(path, "/")]) {
		(void)buf_adds(&command, "--host 'unix://");
		for (; *path; path++)
			(void)(*path == '\'' ? buf_adds(&command, "'\\''")
					     : buf_addc(&command, *path));
		(void)buf_adds(&command, "' ");
	}
	(void)buf_adds(&command, "system dial-stdio");
	strs_add(argv, buf_text(&command));
}

static void ssh_option_add(const char *option, const char *value, struct strs *argv)
{
	strs_add(argv, option);
	strs_add(argv, value);
}

/*
 * Adds ssh's arguments for "[USER@]HOST[:PORT]". Returns NULL, or why the destination is invalid.
 * An IPv6 address needs brackets only before a port.
 */
static const char *ssh_destination_add(const char *destination, struct strs *argv)
{
	auto_free char *text = xstrdup(destination);
	char *at = strrchr(text, '@'), *host = at ? at + 1 : text;
	char *bracket = *host == '[' ? strchr(host, ']') : NULL;
	char *port = strchr(bracket ? bracket : host, ':');
	struct net_ip ip;

	if (at)
		*at = '\0';
	if (net_ip_parse(host, &ip) == 0)
		port = NULL;
	if (port)
		*port++ = '\0';
	if (port && (!*port || port[strspn(port, "0123456789")]))
		return "its port is not a number";
	if (bracket && !bracket[1]) {
		*bracket = '\0';
		host++;
	}
	if (!*host || *host == '-')
		return *host ? "it has an invalid character" : "it has no host";
	strs_add(argv, "-T");
	ssh_option_add("-o", "RemoteCommand=none", argv); /* one in ssh_config excludes ours */
	ssh_option_add("-o", "ConnectTimeout=30", argv);
	if (at && *text)
		ssh_option_add("-l", text, argv);
	if (port)
		ssh_option_add("-p", port, argv);
	ssh_option_add("--", host, argv);
	return NULL;
}

static bool ssh_has_password(const char *destination)
{
	const char *at = strrchr(destination, '@');

	return at && memchr(destination, ':', (size_t)(at - destination));
}

static int ssh_arguments(const char *url, struct strs *argv, struct err *e)
{
	const char *authority = url + strlen(SSH_SCHEME),
		   *path = authority + strcspn(authority, "/");
	auto_free char *destination = xstrndup(authority, (size_t)(path - authority));
	const char *why = ssh_destination_add(destination, argv);

	if (ssh_has_password(destination)) /* the message must not repeat the password */
		return ssh_invalid("an ssh:// address with a password", "use a key instead", e);
	if (why || strpbrk(url, "?#"))
		return ssh_invalid(url, why ? why : "it has an invalid character", e);
	ssh_command_add(path, argv);
	return 0;
}

/*
 * A destination may come from a node's label or report, and ssh may put it into the shell command
 * of a ProxyCommand. It is therefore limited to characters that mean nothing to a shell.
 */
static int ssh_run_arguments(const char *destination, struct strs *argv, struct err *e)
{
	const char *why = ssh_destination_add(destination, argv);

	if (ssh_has_password(destination) && !strchr(destination, '/'))
		return err_set(e, -EINVAL, "an SSH destination cannot have a password; use a key");
	for (const char *c = destination; *c; c++)
		if (*destination == '-' || (!isalnum((unsigned char)*c) && !strchr("@.:_-[]", *c)))
			why = "it has an invalid character";
	if (why)
		return err_set(e, -EINVAL,
			       "cannot use \"%s\" as an SSH destination: %s; write "
			       "[USER@]HOST[:PORT]",
			       destination, why);
	return 0;
}

/* Pings the daemon, to wait for the login and to tell its failure from that of a request. */
static bool ssh_is_answered(int fd)
{
	static const char ping[] = "HEAD /_ping HTTP/1.1\r\nHost: shoal.localhost\r\n\r\n";
	auto_buf head = BUF_INIT(LIMIT_HTTP_HEADERS);
	char block[512];

	if (send(fd, ping, strlen(ping), MSG_NOSIGNAL) < 0)
		return false;
	while (!strstr(buf_text(&head), "\r\n\r\n")) {
		ssize_t n = read(fd, block, sizeof block);

		if (n <= 0 || buf_add(&head, block, (size_t)n) < 0)
			return false;
	}
	return true;
}

static int ssh_failed(const char *url, pid_t pid, struct err *e)
{
	const char *why = "`shoal system dial-stdio` failed on the server";
	int status = 0;

	if (waitpid(pid, &status, 0) < 0)
		why = "ssh has exited; its messages say why";
	else if (WEXITSTATUS(status) == EXIT_NOT_FOUND)
		why = "the server has no `shoal` in its PATH";
	else if (WEXITSTATUS(status) == EXIT_SSH_FAILED)
		why = "ssh failed; check that you can log in to the server";
	return err_set(e, -ECONNREFUSED, "cannot connect to shoald at %s: %s", url, why);
}

/*
 * Starts ssh and returns a socket to it, or -errno. ssh keeps the terminal for its prompts, but
 * ignores the signals from it, which an attached command forwards to its container. It exits with
 * this process instead.
 */
static int ssh_start(const struct strs *words, const struct ssh_options *o, pid_t *ret_pid,
		     struct err *e)
{
	auto_free const char **argv = xcalloc(words->n + 2, sizeof *argv);
	const struct spawn s = {.argv = argv,
				.envp = o->envp,
				.user = o->user,
				.stdio = {[STDERR_FILENO] = o->messages},
				.flags = SPAWN_INHERIT | SPAWN_DIE_WITH_CALLER,
				.ignored_signals = SPAWN_SIGNAL(SIGINT) | SPAWN_SIGNAL(SIGQUIT)};
	int fd;

	argv[0] = "ssh";
	memcpy(argv + 1, words->v, words->n * sizeof *argv);
	fd = spawn_connect(&s, ret_pid);
	if (fd == -ENOENT || fd == -EACCES)
		return err_set(e, -ECONNREFUSED, "cannot run ssh; install an SSH client");
	return fd < 0 ? err_code(e, fd, "cannot start ssh") : fd;
}

int ssh_dial(const char *url, struct err *e)
{
	CLEANUP(strs_done) struct strs argv = {0};
	pid_t pid = 0;
	int fd = ssh_arguments(url, &argv, e);

	if (fd < 0)
		return fd;
	fd = ssh_start(&argv, &(struct ssh_options){.messages = SPAWN_KEEP}, &pid, e);
	if (fd < 0)
		return err_wrap(e, "cannot connect to shoald at %s", url);
	if (ssh_is_answered(fd))
		return fd;
	close(fd);
	return ssh_failed(url, pid, e);
}

int ssh_destination_check(const char *destination, struct err *e)
{
	CLEANUP(strs_done) struct strs argv = {0};

	return ssh_run_arguments(destination, &argv, e);
}

int ssh_run(const char *destination, const char *command, const struct ssh_options *o,
	    pid_t *ret_pid, struct err *e)
{
	CLEANUP(strs_done) struct strs argv = {0};
	int rc;

	if (o->identity) {
		ssh_option_add("-i", o->identity, &argv);
		ssh_option_add("-o", "IdentitiesOnly=yes", &argv);
	}
	rc = ssh_run_arguments(destination, &argv, e);
	strs_add(&argv, command);
	return rc < 0 ? rc : ssh_start(&argv, o, ret_pid, e);
}

const char *ssh_advice(const char *messages)
{
	static const char network[] = "check the address, and that firewalls allow the SSH port";
	static const char *const causes[][2] = {
		{"Host key verification failed",
		 "the host's key is unknown or has changed, so verify it by logging in with ssh"},
		{"UNPROTECTED PRIVATE KEY", "make the key readable only by its owner"},
		{"Too many authentication failures", "choose one key with -i"},
		{"Permission denied (", "check the user in USER@HOST, and choose a key with -i or "
					"install one with ssh-copy-id"},
		{"Could not resolve hostname", "check the host's name, or use its address"},
		{"Connection refused", "check that sshd runs, or give its port as HOST:PORT"},
		{"timed out", network},
		{"No route to host", network},
		{"Network is unreachable", network},
	};

	for (size_t i = 0; i < ARRAY_LEN(causes); i++)
		if (strstr(messages, causes[i][0]))
			return causes[i][1];
	return "check that you can log in with ssh and run commands";
}
