/*
 * Error values.
 *
 * Functions return 0 or a negative errno. A function whose failure a user may see also takes a
 * `struct err *` as its last argument and stores a message there: what failed, on what, why, and
 * what to do. Library code never logs. The code that finally handles the error reports it once, in
 * an API response, a task's Status.Err or the daemon's log.
 */
#pragma once

#include <errno.h>
#include <stdarg.h>

#define ERR_MSG_MAX 512

struct err {
	int code; /* negative errno, or 0 if nothing has failed */
	char msg[ERR_MSG_MAX];
};

#define ERR_INIT ((struct err){0})

/*
 * Stores `code` (a negative errno) and the message in `e`, which may be NULL. Returns `code`, so
 * that callers can write `return err_set(e, -EINVAL, ...)`.
 */
int err_set(struct err *e, int code, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* Like err_code(), with -errno as the code. */
int err_sys(struct err *e, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Like err_set(), but appends ": " and strerror(-code) to the message. */
int err_code(struct err *e, int code, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* Prepends "prefix: " to the message in `e`. Returns its code, or -EIO if `e` is NULL. */
int err_wrap(struct err *e, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Returns the message, or strerror() of the code if there is none. It is valid as long as `e`. */
const char *err_text(const struct err *e);
