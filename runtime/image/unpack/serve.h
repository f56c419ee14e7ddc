/*
 * The side of the protocol that runs in shoal-unpack. See channel.h.
 */
#pragma once

#include "runtime/image/unpack/task.h"

/* Maps the memory file. Returns NULL and sets errno on failure. */
struct unpack_memory *unpack_serve_map(void);
/*
 * Waits for a request. Stores its descriptor, if it has one, in `*ret_fd`. Returns false if the
 * daemon has closed the socket.
 */
bool unpack_serve_receive(struct unpack_header *ret, int *ret_fd);
/* These two send a response. If that fails, they exit. */
void unpack_serve_send(struct unpack_header h);
void unpack_serve_error(struct unpack_memory *memory, int code, const struct err *why);

/* Runs jobs until the daemon closes the socket. `root` is for those that bring no mount. */
void unpack_serve(struct unpack_memory *memory, const struct unpack_task *task, int root);
