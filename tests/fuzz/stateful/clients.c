/*
 * API clients, and the checks of their responses.
 *
 * Each request has a socket pair of its own. The server is told that it comes from a TCP port that
 * is the client's index, so that the leader's writes can be traced back to it.
 */
#include <ctype.h>
#include <sys/socket.h>

#include "base/http/http_impl.h"
#include "base/limits/token.h"
#include "fuzz/stateful/stateful.h"

#define CLIENTS_MAX (2 * STEPS_MAX)
#define HEADER_MAX 2048        /* bytes of a target or a header */
#define STEP_MS 500            /* wait for a response before the next step */
#define RESPONSE_MAX_MS 900000 /* longer than any timeout of a request */

struct client {
	int fd;     /* -1 once closed */
	char *name; /* "WHO METHOD TARGET" */
	bool head, scoped, wrote;
	bool may_be_revoked; /* a later step may end its token, which closes the connection */
	char token[LIMIT_TOKEN_NAME + 1]; /* its name, if it existed when the request was sent */
	uint64_t token_revision;
	struct buf out, in;
	size_t sent;
	int status; /* 0 until the headers have arrived */
};

static struct client clients[CLIENTS_MAX];
static size_t n_clients;
static struct strmap tokens; /* their secrets, by name */

/* ---- Responses ---- */

static void refusal_check(const struct client *c)
{
	/* The switch to encryption stores its test of the tunnels, which can fail. */
	bool test_failed = c->status == 409 && strstr(c->name, "/swarm/encryption");

	/* A request that waits for its deployment reports a failed one as an error. */
	if (c->wrote && c->status >= 400 && !test_failed && !strstr(c->name, "wait"))
		script_fail("%s changed the store, but got status %d", c->name, c->status);
}

void client_wrote(const char *address)
{
	const char *port = strrchr(address, ':');
	struct client *c = &clients[strtoul(port + 1, NULL, 10)];

	c->wrote = true;
	refusal_check(c);
}

/* Remembers what later steps can refer to. */
static void response_remember(const json_t *body)
{
	static const char *const members[] = {"Id", "UnlockKey"};
	const char *id = json_string_value(json_object_get(body, "ID"));
	const char *secret = json_string_value(json_object_get(body, "Token"));
	const struct object *token =
		id && secret && daemon_store() ? store_get(daemon_store(), KIND_TOKEN, id) : NULL;

	if (token)
		strmap_set(&tokens, object_name(token), secret);
	for (size_t i = 0; i < ARRAY_LEN(members); i++)
		if (json_object_get(body, members[i]))
			script_set(members[i],
				   json_string_value(json_object_get(body, members[i])));
}

/* Checks a JSON text, or a stream of them. */
static void json_check(const struct client *c, const char *p, size_t n)
{
	while (n > strspn(p, "\r\n")) {
		json_error_t e;
		json_auto_t *value = json_loadb(p, n,
						JSON_DISABLE_EOF_CHECK | JSON_DECODE_ANY |
							JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL,
						&e);

		if (!value)
			script_fail("%s got invalid JSON: %s", c->name, e.text);
		if (c->status >= 400 && !json_is_string(json_object_get(value, "message")))
			script_fail("%s got an error without a message", c->name);
		response_remember(value);
		p += e.position;
		n -= (size_t)e.position;
	}
}

/* Returns false if the server has cut the stream short, which is how it reports a late error. */
static bool chunks_join(const struct client *c, const char *p, struct buf *ret)
{
	const char *end = c->in.p + c->in.len;

	while (memchr(p, '\n', (size_t)(end - p))) {
		char *data;
		size_t n = strtoul(p, &data, 16);

		if (data == p || strncmp(data, "\r\n", 2) != 0)
			script_fail("%s got an invalid chunk", c->name);
		if (n + 4 > (size_t)(end - data))
			break;
		(void)buf_add(ret, data + 2, n);
		p = data + n + 4;
		if (n == 0 && p != end)
			script_fail("%s got more than one response", c->name);
		if (n == 0)
			return true;
	}
	return false;
}

static void response_check(const struct client *c)
{
	const char *text = buf_text(&c->in), *start = strstr(text, "\r\n\r\n") + 4;
	auto_free char *headers = xstrndup(text, (size_t)(start - text));
	const char *length = strstr(headers, "\r\nContent-Length:");
	size_t size = c->in.len - (size_t)(start - text);
	auto_buf body = BUF_INIT(TEXT_MAX);
	bool complete = length;

	if (strstr(headers, "\r\nTransfer-Encoding: chunked"))
		complete = chunks_join(c, start, &body);
	else
		(void)buf_add(&body, start, size);
	script_trace("< %d %.60s: %.300s", c->status, c->name, buf_text(&body));
	if (length && size != (c->head ? 0 : strtoul(strchr(length, ':') + 1, NULL, 10)))
		script_fail("%s got a body of the wrong length", c->name);
	if (complete && strstr(headers, "\r\nContent-Type: application/json\r"))
		json_check(c, buf_text(&body), body.len);
}

static void client_close(struct client *c)
{
	if (c->fd >= 0 && c->scoped)
		check_no_keys(c->name, buf_text(&c->in), c->in.len);
	fd_close_at(&c->fd);
	buf_done(&c->in);
	buf_done(&c->out);
}

static void status_read(struct client *c)
{
	const char *text = buf_text(&c->in);

	if (c->status || !strstr(text, "\r\n\r\n"))
		return;
	if (strncmp(text, "HTTP/1.1 ", 9) == 0)
		c->status = (int)strtol(text + 9, NULL, 10);
	if (c->status < 101 || c->status > 599)
		script_fail("%s got the status line %.20s", c->name, text);
	refusal_check(c);
}

static const struct access_token *token_find(const char *name)
{
	const struct store *store = daemon_store();

	return store ? (const struct access_token *)store_named(store, KIND_TOKEN, name) : NULL;
}

/* An earlier request that is still in progress can revoke the token during this step. */
static bool token_has_changed(const struct client *c)
{
	const struct access_token *token = token_find(c->token);

	return *c->token && (!token || token->revision != c->token_revision);
}

static void client_poll(struct client *c)
{
	static char block[1 << 16];
	ssize_t n;

	if (c->sent < c->out.len &&
	    (n = send(c->fd, c->out.p + c->sent, c->out.len - c->sent, MSG_NOSIGNAL)) > 0)
		c->sent += (size_t)n;
	while ((n = read(c->fd, block, sizeof block)) > 0)
		(void)buf_add(&c->in, block, (size_t)n);
	if (n < 0 && errno == EAGAIN) {
		status_read(c);
		return;
	}
	status_read(c);
	if (c->status && buf_status(&c->in) == 0)
		response_check(c);
	else if (!c->status && !c->may_be_revoked && !token_has_changed(c))
		script_fail("%s was disconnected without a response", c->name);
	client_close(c);
}

void clients_poll(void)
{
	for (size_t i = 0; i < n_clients; i++)
		if (clients[i].fd >= 0)
			client_poll(&clients[i]);
}

/* ---- Requests ---- */

static void target_write(const char *target, struct buf *ret)
{
	for (const unsigned char *p = (const unsigned char *)target; *p; p++)
		if (isgraph(*p))
			(void)buf_addc(ret, (char)*p);
		else
			(void)buf_addf(ret, "%%%02X", *p);
}

/* Headers that change the framing are left to the fuzzer of the HTTP server. */
static bool word_is_header(const char *line)
{
	return strncmp(line, "X-", 2) == 0 || strncmp(line, "If-", 3) == 0 ||
	       strncmp(line, "Accept:", 7) == 0;
}

static void request_write(struct client *c, const char *method, const char *target, char *rest,
			  const char *token)
{
	(void)buf_addf(&c->out, "%s ", method);
	target_write(target, &c->out);
	(void)buf_adds(&c->out, " HTTP/1.1\r\nHost: shoal\r\nConnection: close\r\n");
	if (token)
		(void)buf_addf(&c->out, "Authorization: Bearer %s\r\n", token);
	while (word_is_header(rest)) {
		const char *header = script_word(&rest);

		if (!strchr(header, ':') || strlen(header) > HEADER_MAX)
			continue;
		target_write(header, &c->out);
		(void)buf_adds(&c->out, "\r\n");
	}
	(void)buf_addf(&c->out, "Content-Type: application/%s\r\nContent-Length: %zu\r\n\r\n%s",
		       *rest == '-' ? "yaml" : "json", strlen(rest), rest);
}

/* An admin uses plain TCP. Tokens need TLS, which the proxy is said to have terminated. */
static void client_connect(struct client *c, bool admin)
{
	uint16_t port = (uint16_t)(c - clients);
	union {
		struct sockaddr_storage any;
		struct sockaddr_in in;
	} address = {.in = {.sin_family = AF_INET, .sin_port = htons(port)}};
	int fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds) < 0)
		script_fail("cannot create a socket pair: %s", strerror(errno));
	c->fd = fds[0];
	if (admin) {
		struct http_origin *origin = http_origin_new(HTTP_PLAIN_TCP, fds[1], &address.any);

		http_conn_add(daemon_server(), fds[1], origin);
		http_origin_unref(origin);
		http_server_kick(daemon_server());
	} else {
		(void)buf_addf(&c->out, "PROXY TCP4 192.0.2.1 192.0.2.2 %u 443\r\n", port);
		http_server_accept_proxied(daemon_server(), fds[1]);
	}
}

static bool client_is_closed(void *arg)
{
	return ((const struct client *)arg)->fd < 0 || simulation_is_overloaded();
}

int client_request(const char *who, char *line)
{
	const char *method = script_word(&line), *target = script_word(&line);
	bool admin = strcmp(who, "admin") == 0;
	const struct access_token *token = admin ? NULL : token_find(who);
	struct client *c = &clients[n_clients];

	if (!*method || method[strspn(method, "ADEGHLOPSTU")] || *target != '/' ||
	    strlen(target) > HEADER_MAX)
		return 0;
	n_clients++;
	*c = (struct client){.name = xasprintf("%.20s %s %s", who, method, target),
			     .head = strcmp(method, "HEAD") == 0,
			     .scoped = !admin && !(token && token->spec.role == ACCESS_ADMIN),
			     .out = BUF_INIT(2 * (size_t)TEXT_MAX),
			     .in = BUF_INIT(TEXT_MAX)};
	if (token) {
		(void)snprintf(c->token, sizeof c->token, "%s", who);
		c->token_revision = token->revision;
	}
	client_connect(c, admin);
	request_write(c, method, target, line, admin ? NULL : strmap_get(&tokens, who));
	client_poll(c);
	(void)simulation_run(script_pace(STEP_MS), client_is_closed, c);
	c->may_be_revoked = !admin;
	return c->status;
}

static bool client_has_response(void *arg)
{
	return ((const struct client *)arg)->status || client_is_closed(arg);
}

/* The client chooses how long a request with ?wait takes. */
void clients_await(void)
{
	for (struct client *c = clients; c < clients + n_clients; c++)
		if (!strstr(c->name, "wait") &&
		    !simulation_run(RESPONSE_MAX_MS, client_has_response, c))
			script_fail("%s got no response", c->name);
}

void clients_disconnect(void)
{
	for (size_t i = 0; i < n_clients; i++)
		client_close(&clients[i]);
}

void clients_free(void)
{
	while (n_clients)
		free(clients[--n_clients].name);
	strmap_done(&tokens);
}
