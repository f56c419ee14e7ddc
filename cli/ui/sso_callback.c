/*
 * The loopback server and the prompt of `login --sso`. See sso_callback.h.
 */
#include "cli/ui/sso_callback.h"

#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/crypt/crypto.h"
#include "base/limits/monitoring.h"
#include "base/limits/swarm/oidc.h"
#include "base/str.h"
#include "cli/message.h"
#include "cli/prompt.h"
#include "cli/ui/ui_peer.h"

#define REPLY(status, text)                                                              \
	"HTTP/1.1 " status "\r\nContent-Type: text/plain\r\nCache-Control: no-store\r\n" \
	"Connection: close\r\n\r\n" text "\n"

/*
 * Keeps the query of a URL, with or without its scheme, or of a request line. Returns whether it
 * has the right path and state.
 */
static bool response_take(struct sso_callback *cb, const char *line)
{
	const char *target = strchrnul(line, '/');
	char *path;

	if (str_has_prefix(target, "//") && target > line && target[-1] == ':')
		target = strchrnul(target + 2, '/');
	http_query_done(&cb->query);
	free(cb->text);
	cb->query = (struct http_query){0};
	cb->text = xstrndup(target, strcspn(target, " #\r\n"));
	return http_target_parse(cb->text, &path, &cb->query, NULL) == 0 &&
	       strcmp(path, cb->path) == 0 &&
	       secret_text_equal(cb->state, str_or_empty(http_query_get(&cb->query, "state")));
}

static bool connection_serve(struct sso_callback *cb)
{
	auto_close int fd = accept4(cb->listener, NULL, NULL, SOCK_CLOEXEC);
	uint64_t end_ms = clock_mono_ms() + LIMIT_SSO_REQUEST_MS;
	char head[LIMIT_UI_HEAD + 1] = "";
	const char *reply;
	size_t len = 0;
	bool valid;

	/* Browsers also open connections on which they send nothing. */
	while (!strstr(head, "\r\n\r\n")) {
		int left_ms = (int)(end_ms - MIN_OF(end_ms, clock_mono_ms()));
		ssize_t n = poll(&(struct pollfd){fd, POLLIN, 0}, 1, left_ms);

		if (n <= 0 || (n = read(fd, head + len, LIMIT_UI_HEAD - len)) <= 0)
			return false;
		len += (size_t)n;
	}
	head[strcspn(head, "\r")] = '\0';
	valid = response_take(cb, head) && (!cb->exposed || ui_peer_is_user(fd));
	reply = valid ? REPLY("200 OK", "Close this tab, and return to the terminal.")
		      : REPLY("400 Bad Request", "This is not the sign-in that shoal has started.");
	(void)send(fd, reply, strlen(reply), MSG_NOSIGNAL);
	return valid;
}

int sso_callback_wait(struct cli *c, struct sso_callback *cb, struct err *e)
{
	struct pollfd fds[] = {{cb->listener, POLLIN, 0}, {STDIN_FILENO, POLLIN, 0}};
	uint64_t end_ms = clock_mono_ms() + LIMIT_SSO_WAIT_MS;

	for (uint64_t now_ms; (now_ms = clock_mono_ms()) < end_ms;) {
		auto_free char *line = NULL;

		if (poll(fds, ARRAY_LEN(fds), (int)(end_ms - now_ms)) <= 0)
			continue;
		if (fds[0].revents && connection_serve(cb))
			return 0;
		if (!fds[1].revents)
			continue;
		line = prompt_read(false);
		if (response_take(cb, line))
			return 0;
		if (*line)
			cli_message(c, "That is not the address at the end of this sign-in.");
		else if (!isatty(STDIN_FILENO) || fds[1].revents != POLLIN)
			fds[1].fd = -1; /* the input has ended */
	}
	return err_set(e, -ETIMEDOUT, "the sign-in was not completed within %d minutes; try again",
		       LIMIT_SSO_WAIT_MS / 60000);
}

void sso_callback_done(struct sso_callback *cb)
{
	fd_close_at(&cb->listener);
	http_query_done(&cb->query);
	free(cb->text);
}
