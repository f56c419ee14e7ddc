/*
 * The rig of the stateful fuzzers. README.md describes their scripts and invariants.
 *
 * Each input runs against a new daemon on a simulated host (tests/sim/daemon). A "client" is one
 * API request with its connection. A "peer" is a node whose messages come from the script.
 */
#pragma once

#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "sim/daemon/host.h"

#define PEERS_MAX 3         /* named w1, w2 and so on */
#define STEPS_MAX 64        /* lines of a script; further ones are ignored */
#define TEXT_MAX (8u << 20) /* bytes of a line after expansion, and of a response */

/* Declares both sides of a function that the linker wraps. */
#define WRAPS(name) __typeof__(name) __wrap_##name, __real_##name

/* ---- Scripts (script.c) ---- */

/* Runs the lines of `setup`, which ends with NULL, and then the script. */
void script_run(const char *const *setup, const uint8_t *script, size_t size);
/* Returns the next word of `*line`, or "" at its end. Modifies the text and advances `*line`. */
char *script_word(char **line);
/* Returns how long to wait after a step that usually takes `ms`. */
uint64_t script_pace(uint64_t ms);
/* Sets the value of ${NAME}. */
void script_set(const char *name, const char *value);
/* Prints a line if SHOAL_FUZZ_TRACE is set. */
void script_trace(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* Reports a violated invariant and aborts. */
_Noreturn void script_fail(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* ---- The daemon (daemon.c) ---- */

void simulation_open(void);
void simulation_close(void);
/* Lets `ms` pass, or less once `done`, which may be NULL, returns true. Returns whether it did. */
bool simulation_run(uint64_t ms, bool (*done)(void *arg), void *arg);
/* Returns whether the swarm has too many tasks to simulate it quickly. */
bool simulation_is_overloaded(void);
struct host *daemon_host(void);
void daemon_restart(void);
struct http_server *daemon_server(void);
/* Returns the daemon's store, or NULL if it runs no manager. */
struct store *daemon_store(void);

/* ---- The engine (engine.c) ---- */

void fake_engine_open(void);
void fake_engine_close(void);

/* ---- Clients (clients.c) ---- */

/* Sends the request in `line`, and waits briefly for its response. Returns the status, or 0. */
int client_request(const char *who, char *line);
/* Reads and checks what has arrived for all clients. */
void clients_poll(void);
/* Waits until all requests have a response. */
void clients_await(void);
void clients_disconnect(void);
void clients_free(void);
/* Notes that a change by the request from `address` has been committed. */
void client_wrote(const char *address);

/* ---- Peers (peers.c) and their messages (messages.c) ---- */

struct message_type {
	const char *name;
	enum stream_purpose purpose;
	uint16_t frame;
	bool first;                /* it opens a new stream */
	const struct table *table; /* NULL if the payload is plain bytes */
};
/* Ends with a row whose name is NULL. */
extern const struct message_type message_types[];

const struct message_type *message_type_find(const char *name);
/* Returns the name of the field's struct member, or NULL if the field is not sent. */
const char *message_field_name(const struct table *t, const struct field *f);
/* Appends the binary form of a JSON object whose keys are those names. */
void message_encode(const struct table *t, const json_t *object, struct buf *ret);

/* Runs a peer's step. Returns false if `who` is not a peer. */
bool peer_step(const char *who, char *line);
/* Returns the node ID of the peer, or NULL. */
const char *peer_node(const char *who);
/* Returns whether `node` is a peer that has sent nothing lately. */
bool peer_is_bystander(const char *node);
/* Resets all data streams, because a request waits for as long as its node keeps one open. */
void peers_end_data(void);
void peers_close(void);

/* ---- Invariants (check_store.c, check_access.c) ---- */

void check_store(struct store *s);
void check_snapshot(struct store *s);
/* Moves the check of committed changes from one store to another. Either may be NULL. */
void check_access_attach(struct store *from, struct store *to);
/* Fails if the bytes contain one of the swarm's keys or the managers' join token. */
void check_no_keys(const char *recipient, const void *p, size_t n);

/* ---- Mutation (mutate.c, mutate_json.c) ---- */

/* Mutates a script in place and returns its size. `peers` selects which steps are preferred. */
size_t script_mutate(uint8_t *data, size_t size, size_t max, unsigned seed, bool peers);
/* Returns a number below `n`. */
size_t mutate_random(size_t n);
#define MUTATE_PICK(array) (array)[mutate_random(ARRAY_LEN(array))]
/* Returns a replacement for `old`. The caller frees it. */
char *mutate_text(const char *old);
int64_t mutate_number(void);
/* Changes one place in an object. `t` may be NULL. With `wire`, keys are struct members' names. */
void mutate_json(json_t *object, const struct table *t, bool wire);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max, unsigned seed);
size_t LLVMFuzzerCustomCrossOver(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size,
				 uint8_t *out, size_t max, unsigned seed);
