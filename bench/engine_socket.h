/*
 * A minimal Engine API client for benchmarks.
 *
 * It sends requests to DOCKER_HOST over persistent connections, without the overhead of an HTTP
 * library. On any error it prints a message and exits.
 */
#pragma once

#include <stddef.h>

#define ENGINE_ANSWER_MAX 65536

struct engine_socket {
	int fd;
	char answer[ENGINE_ANSWER_MAX]; /* the last response, including headers */
};

_Noreturn void engine_die(const char *what, const char *why);
/* Reads DOCKER_HOST (a Unix socket, by default Shoal's). Call it once, before anything else. */
void engine_socket_init(void);
void engine_socket_open(struct engine_socket *s);
/* Sends a request, reads the whole response and returns its status. `body` may be NULL. */
int engine_socket_ask(struct engine_socket *s, const char *method, const char *path,
		      const char *body);
/* Like engine_socket_ask(), but exits unless the response has this status. */
void engine_socket_must(struct engine_socket *s, int status, const char *method, const char *path,
			const char *body);
/* Sends a GET, discards the response and returns its size. Exits unless the status is 200. */
size_t engine_socket_size(struct engine_socket *s, const char *path);
/* Sends an upgrade request on a new connection and reads until EOF. */
void engine_socket_stream(const char *path, const char *body);
/* Copies the "Id" member of the last response to `ret`, which must hold 65 bytes. */
void engine_socket_id(const struct engine_socket *s, char *ret);
