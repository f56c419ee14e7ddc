/*
 * Benchmarks service creation through the Engine API at DOCKER_HOST.
 *
 * Concurrent clients (eight by default) create services without tasks and remove them afterwards.
 * DOCKER_HOST must be a Unix socket, by default Shoal's, and any engine that manages a swarm will
 * do. It is written in C because a scripted client would compete with the engine for CPU.
 *
 * With "etcd", the socket is that of an etcd member. The clients then put the same specifications
 * under the same names through its JSON gateway, and leave them there.
 *
 * usage: bench_services [SECONDS [CLIENTS [etcd]]]
 */
#include <openssl/evp.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "engine_socket.h"

#define CLIENTS 8
#define CLIENTS_MAX 256
#define SECONDS 5
#define WARM_UP 12 /* services that each client creates before measuring */
#define NAME_SIZE 64
#define SPEC_SIZE 256
#define BASE64_SIZE(n) (((n) + 2) / 3 * 4 + 1)
#define BODY_MAX 512

struct client {
	pthread_t thread;
	struct engine_socket socket;
	int number;
	unsigned made, failed;
	int64_t span_ns;
};

static bool is_etcd;
static int pid; /* makes the names unique */

static bool etcd_put(struct client *c, const char *name, const char *spec)
{
	unsigned char key[BASE64_SIZE(NAME_SIZE)], value[BASE64_SIZE(SPEC_SIZE)];
	char body[BODY_MAX];

	(void)EVP_EncodeBlock(key, (const unsigned char *)name, (int)strlen(name));
	(void)EVP_EncodeBlock(value, (const unsigned char *)spec, (int)strlen(spec));
	(void)snprintf(body, sizeof body, "{\"key\":\"%s\",\"value\":\"%s\"}", key, value);
	return engine_socket_ask(&c->socket, "POST", "/v3/kv/put", body) == 200;
}

static bool service_create(struct client *c, unsigned number)
{
	char name[NAME_SIZE], spec[SPEC_SIZE];

	(void)snprintf(name, sizeof name, "bench-%d-%d-%u", pid, c->number, number);
	(void)snprintf(spec, sizeof spec,
		       "{\"Name\":\"%s\",\"Mode\":{\"Replicated\":{\"Replicas\":0}},"
		       "\"TaskTemplate\":{\"ContainerSpec\":{\"Image\":\"none:1\"}}}",
		       name);
	if (is_etcd)
		return etcd_put(c, name, spec);
	return engine_socket_ask(&c->socket, "POST", "/services/create", spec) == 201;
}

static void service_remove(struct client *c, unsigned number)
{
	char path[BODY_MAX];

	(void)snprintf(path, sizeof path, "/services/bench-%d-%d-%u", pid, c->number, number);
	engine_socket_must(&c->socket, 200, "DELETE", path, NULL);
}

static void *create_all(void *data)
{
	struct client *c = data;
	int64_t from, end;

	while (c->made < WARM_UP && !c->failed)
		service_create(c, c->made) ? c->made++ : c->failed++;
	from = clock_mono_ns();
	end = from + c->span_ns;
	for (c->made = 0; !c->failed && clock_mono_ns() < end;)
		service_create(c, WARM_UP + c->made) ? c->made++ : c->failed++;
	c->span_ns = clock_mono_ns() - from;
	return NULL;
}

static void *remove_all(void *data)
{
	struct client *c = data;

	for (unsigned i = 0; i < WARM_UP; i++)
		service_remove(c, i);
	for (unsigned i = 0; i < c->made; i++)
		service_remove(c, WARM_UP + i);
	return NULL;
}

static void run(struct client *clients, int count, void *(*all)(void *))
{
	for (int i = 0; i < count; i++)
		if (pthread_create(&clients[i].thread, NULL, all, &clients[i]) != 0)
			engine_die("pthread_create", "cannot create a thread");
	for (int i = 0; i < count; i++)
		(void)pthread_join(clients[i].thread, NULL);
}

int main(int argc, char **argv)
{
	double seconds = argc > 1 ? strtod(argv[1], NULL) : SECONDS, rate = 0;
	int count = argc > 2 ? (int)strtol(argv[2], NULL, 10) : CLIENTS;
	static struct client clients[CLIENTS_MAX];

	if (count < 1 || count > CLIENTS_MAX)
		engine_die("CLIENTS", "must be between 1 and 256");
	is_etcd = argc > 3 && strcmp(argv[3], "etcd") == 0;
	pid = (int)getpid();
	engine_socket_init();
	for (int i = 0; i < count; i++) {
		engine_socket_open(&clients[i].socket);
		clients[i].number = i;
		clients[i].span_ns = (int64_t)(seconds * (double)NS_PER_SEC);
	}
	run(clients, count, create_all);
	for (int i = 0; i < count; i++) {
		if (clients[i].failed)
			engine_die("cannot create a service", clients[i].socket.answer);
		rate += clients[i].made * (double)NS_PER_SEC / (double)clients[i].span_ns;
	}
	if (is_etcd) {
		(void)printf("etcd_puts %.0f puts/s\n", rate);
		return 0;
	}
	(void)printf("services_created %.0f services/s\n", rate);
	(void)fflush(stdout);
	run(clients, count, remove_all);
	return 0;
}
