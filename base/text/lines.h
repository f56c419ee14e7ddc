/*
 * The lines of users' text, and values of one line.
 *
 * A line ends with LF, CRLF or CR. In the formats that Docker and Compose define, a CR that no LF
 * follows is an ordinary character instead.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

struct text_lines {
	const char *rest, *end; /* the text after the current line */
	bool keeps_cr;
	/* The current line, without its line end. The first has the number 1. */
	const char *line;
	size_t n, number;
};

/* Iterates over `length` bytes of decoded text. */
#define TEXT_LINES(text, length) ((struct text_lines){.rest = (text), .end = (text) + (length)})
/*
 * Starts to iterate over a file in a format of Docker or Compose. Returns -EINVAL if all its lines
 * end with CR alone, because it would be taken for one line.
 */
int text_lines_docker(const char *name, const char *text, size_t n, struct text_lines *ret,
		      struct err *e);

/* Advances to the next line. Returns false if there is none. */
bool text_line_next(struct text_lines *l);
/* Advances to the line that contains `at`. */
void text_lines_advance(struct text_lines *l, const char *at);
/* Ends each line of decoded text with LF, including the last. The result is wiped when released. */
void text_line_ends_convert(struct buf *text);
/* Returns the length of `n` bytes of text without the end of their last line. */
size_t text_length_without_end(const char *text, size_t n);
/* Trims the current line of white space, and of the byte order marks of files that were joined. */
void text_line_trim(struct text_lines *l);
/* Trims `*n` bytes at `*p` of white space, as Unicode defines it. */
void text_trim(const char **p, size_t *n);

/*
 * Reduces `text`, the contents of the file `name`, in place to its visible text, which may be
 * empty. Returns -EINVAL if it cannot be decoded, or has several lines.
 */
int text_value_read(const char *name, struct buf *text, struct err *e);
