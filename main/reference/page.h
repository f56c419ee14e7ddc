/*
 * A page writer with two output formats, Markdown and man(7).
 *
 * All text is plain, except that `backticks` mark a literal. The writer escapes whatever is special
 * in the output format.
 */
#pragma once

#include <stdbool.h>
#include <stdio.h>

struct page {
	FILE *out;
	bool man;
	const char *const *columns; /* of the current table */
};

/* A NULL-terminated list of column titles or cells. */
#define CELLS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Starts a Markdown page, with a note that it is generated from `source`. */
void page_title(struct page *p, const char *title, const char *source);
/* Starts a man page. */
void page_man_title(struct page *p, const char *name, int section, const char *summary);
void page_section(struct page *p, const char *title);
void page_subsection(struct page *p, const char *title);
void page_text(struct page *p, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Writes preformatted lines. */
void page_code(struct page *p, const char *format, ...) __attribute__((format(printf, 2, 3)));

/*
 * Starts a table; `columns` must stay valid until its last row. A man page shows each row as a
 * tagged paragraph: the first cell is the tag, the second the body, and each further cell that is
 * not empty follows as "Column: cell".
 */
void page_table(struct page *p, const char *const *columns);
void page_row(struct page *p, const char *const *cells);

struct page_output {
	const char *name;
	void (*write)(struct page *p);
	bool man;
	const char *text; /* the file's contents if there is no `write` */
};
/* The files of one generator. Ends with a row whose name is NULL. */
extern const struct page_output page_outputs[];

void page_labels(struct page *p);
void page_api(struct page *p);
/* Writes the JSON shapes of the extensions' bodies, which a test compares with the OpenAPI file. */
void page_api_shapes(struct page *p);
