/*
 * What the files of the containers' handlers share. Included by api/container/containers*.c, and,
 * for what all logs have in common, by log_out.c and service_logs.c.
 */
#pragma once

#include "agent/engine/engine.h"
#include "api/error.h"
#include "api/query.h"
#include "api/router.h"

/* The container that the path names; NULL when the request has been answered. */
struct container *containers_find(struct api_req *r);
/* Running as `docker ps` means it: it runs, or waits for its restart. */
bool containers_is_running(const struct container *c);
/* "Up 5 seconds", "Exited (0) 2 minutes ago". */
char *containers_status_text(const struct container *c, int64_t now_ns);

/*
 * Adds a container as it is listed. `images`: what the containers' images are called, and what that
 * means now; `size` may be NULL.
 */
void containers_list_item(const struct container *c, const struct strmap *images,
			  const struct container_size *size, struct buf *ret);

/*
 * Docker's frame around output of ENGINE_STDOUT or ENGINE_STDERR, or around what ended it too early
 * (FRAME_ERROR: clients end with an error then): 8 bytes, then `n` bytes.
 */
#define FRAME_HEAD 8
#define FRAME_ERROR 8
void containers_frame_head(uint8_t ret[FRAME_HEAD], int stream, size_t n);
/* Adds that the output was cut off; `raw`: of a terminal, without frames. */
void containers_frame_cut(struct buf *out, bool raw);
/* The client is to hear that as well when the daemon stops before it has all of the output. */
void containers_hijack_cut(struct http_hijack *h, bool raw);
/* The Content-Type of a stream of output to this client. */
const char *containers_stream_type(const struct api_req *r, bool tty);
/*
 * Reads the query of logs (also of an attach that begins with them). 0 or -EINVAL with the reason.
 */
int containers_logs_options(struct api_req *r, struct engine_logs_options *ret, struct err *e);

void container_list_handler(struct api_req *r);
void container_inspect_handler(struct api_req *r);
void container_stats_handler(struct api_req *r);
void container_changes_handler(struct api_req *r);
void container_export_handler(struct api_req *r);
void container_commit_handler(struct api_req *r);
void container_prune_handler(struct api_req *r);
void container_top_handler(struct api_req *r);
void container_wait_handler(struct api_req *r);
void container_logs_handler(struct api_req *r);
void container_attach_handler(struct api_req *r);
/*
 * The connection becomes the streams of a process that is then executed, or the reason why not.
 * Without frames if both it and the client (`tty`) have a terminal.
 */
void containers_attach_exec(struct api_req *r, struct engine_exec *x, bool tty);

void exec_create_handler(struct api_req *r);
void exec_start_handler(struct api_req *r);
void exec_resize_handler(struct api_req *r);
void exec_inspect_handler(struct api_req *r);
/* An engine_done: answers the request (`arg`) with 200 and nothing, or with the reason. */
void containers_done_ok(void *arg, int status, const struct err *e);
/* h and w of a resize. 0 or -EINVAL with the reason in r->err. */
int containers_size_args(struct api_req *r, int64_t *ret_rows, int64_t *ret_cols);
