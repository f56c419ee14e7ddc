/*
 * The shim: one single-threaded process for each container, which is the parent of its init and the
 * owner of its stdio and log; and one for each further process that is executed in it. The files
 * shim*.c share this header. main/shoal-shim.c calls shim_main().
 */
#pragma once

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/limits/container.h"
#include "runtime/container/shim/json_log.h"
#include "runtime/container/launch/launch.h"
#include "runtime/container/shim/shim_proto.h"
#include "runtime/container/shim/shim_spool.h"

#define SHIM_QUEUE_HIGH (256u << 10) /* bytes waiting for a client at which output is not read */
#define SHIM_PATIENCE_MS 2000        /* milliseconds that a program with a log waits for a client */
#define SHIM_DRAIN_MS 1000           /* milliseconds for output held open after the end */

/* A connection to shim.sock, or the channel of whoever spawned the shim. */
struct peer {
	int fd;
	struct shim_parser parser;
	struct buf out;
	size_t sent;        /* bytes of `out` that were sent */
	struct spool spool; /* frames that come after those of `out` */
	size_t fds_at;      /* offset in `out` of the frame that carries `fds` */
	int fds[SHIM_FDS_MAX];
	size_t n_fds;
	bool subscribed;
	unsigned int streams; /* enum shim_streams when attached */
	bool owner;           /* attached before the program began, which therefore waits for it */
	bool gone;            /* to be closed at the end of this turn */
	uint64_t progress_ms; /* when it last took some output */
};

/* One output of the container. */
struct output {
	int fd;
	uint16_t frame; /* SHIM_STDOUT or SHIM_STDERR */
	unsigned int stream;
	int owed; /* bytes that the pipe held when the program ended */
	struct json_stream log;
};

struct shim {
	int dir;    /* the runtime directory, also the working directory */
	int lock;   /* on that directory: there is a shim */
	int target; /* the init of the container in which it executes a process; -1: it makes one */
	int listener;
	int signals;
	struct launched_container container;
	pid_t relay; /* of the PROXY protocol; 0: there is none, or no more */
	struct json_log log;
	struct output out[2];
	int in; /* the container's stdin, -1 when closed or never open */
	struct buf in_buf;
	bool in_closing; /* close when in_buf is empty */
	bool terminal;
	bool stdin_once;
	int stop_signal;
	uint64_t grace_ms; /* from the stop signal to SIGKILL when the host shuts down */
	bool ending;       /* the host is shutting down */
	uint64_t kill_ms;  /* when SIGKILL is due in that case */
	char *keep;        /* a folder that outlives the boot, for exit.json; or NULL */
	struct shim_state state;
	char error[ERR_MSG_MAX]; /* why the program could not be executed */
	bool starting;           /* SHIM_START was received, and its result is awaited */
	int start_code;          /* 126 or 127 in that case */
	struct peer *starter;    /* the peer that waits for the answer to SHIM_START */
	struct peer *spawner;    /* the spawner's channel; NULL: it has gone, or there was none */
	uint32_t start_id;
	uint64_t alone_ms; /* since when there is no daemon; 0: there is one */
	bool exited;       /* the init is reaped */
	uint64_t exited_ms;
	struct peer *peers[LIMIT_SHIM_CLIENTS];
	size_t n_peers;
};

/*
 * The program: `argv` is DIR [FD [LOCK [PIDFD]]], FD a socket of shim_spawn(). LOCK holds a lock on
 * DIR: as long as the shim has it, there is a shim, whatever else of it can be seen. With PIDFD, a
 * descriptor of a container's init, the shim executes a further process in that container: DIR is
 * then that process's own. Returns the exit status.
 */
int shim_main(int argc, char **argv);

/* shim_loop.c: serves until the container has ended and all is told. */
int shim_loop(struct shim *s);

/* shim_end.c */
/* SIGTERM: the host shuts down. Stops the container as its configuration says. */
void end_begin(struct shim *s);
/*
 * Kills the container if it did not end in time. Returns the milliseconds to the next call, or -1.
 */
int end_step(struct shim *s);
/* From now on no client may delay the host's shutdown. */
bool end_is_due(const struct shim *s);
/* Writes exit.json, here and in the lasting folder. */
void end_write(struct shim *s);
/* Removes the exit.json of an earlier run from the lasting folder. */
void end_forget(struct shim *s);

/* shim_dns.c */
/*
 * The DNS socket, if the shim itself has to answer, or -1. It may also limit how long the loop
 * waits.
 */
int dns_wanted(struct shim *s, int *timeout_ms);
/* Answers the questions on it: there is no answer now. */
void dns_refuse(struct shim *s);

/* shim_peer.c */
/* Sends a signal to the container's init, or to `all` of its processes. */
int shim_signal(struct shim *s, int signal, bool all, struct err *e);
struct peer *peer_add(struct shim *s, int fd);
void peers_remove_gone(struct shim *s);
void peer_read(struct shim *s, struct peer *p);
void peer_flush(struct peer *p);
void peers_event(struct shim *s, uint16_t type);
void peers_output(struct shim *s, const struct output *o, const void *data, size_t n);
void peers_end_of_output(struct shim *s);
/* Puts a frame that carries the container's descriptors in the queue. */
int peer_put_fds(struct shim *s, struct peer *p, uint16_t type, uint32_t id);
void shim_answer_start(struct shim *s, int rc, const struct err *e);
/* Ends a container whose program was not started. -EALREADY: it was. */
int shim_abort_created(struct shim *s);

/* shim_stdio.c */
int stdio_open(struct shim *s, const struct spec *spec, bool open_stdin, int ret_container[3],
	       struct err *e);
/* Takes the terminal over once the container is created. */
void stdio_take_console(struct shim *s);
void stdio_read(struct shim *s, struct output *o);
void stdio_feed(struct shim *s, const void *data, size_t n);
void stdio_write(struct shim *s);
void stdio_close_stdin(struct shim *s);
/* The program has ended: the rest of its output is read, however slow the clients are. */
void stdio_owe(struct shim *s);
bool stdio_ended(const struct shim *s);
/* Closes what is still open: no process of the container is left. */
void stdio_close(struct shim *s);
