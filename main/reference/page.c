/*
 * Markdown and man(7) output for the reference pages.
 */
#include "main/reference/page.h"

#include <ctype.h>
#include <stdarg.h>
#include <string.h>

#include "base/buf.h"

#define TEXT_MAX 65536

static void man_escape(FILE *out, const char *text)
{
	bool literal = false;

	for (const char *c = text; *c; c++) {
		if ((c == text || c[-1] == '\n') && *c == '.')
			(void)fputs("\\&", out); /* or the line would be a request */
		if (*c == '`') {
			literal = !literal;
			(void)fputs(literal ? "\\fB" : "\\fR", out);
		} else if (strchr("\\-'~", *c)) {
			(void)fputs(*c == '\\'  ? "\\e"
				    : *c == '-' ? "\\-"
				    : *c == '~' ? "\\(ti"
						: "\\(aq",
				    out);
		} else {
			(void)fputc(*c, out);
		}
	}
	(void)fputc('\n', out);
}

static void markdown_escape(FILE *out, const char *text)
{
	bool literal = false;

	for (const char *c = text; *c; c++) {
		literal ^= *c == '`';
		if (*c == '|' || (!literal && strchr("\\<*$", *c)))
			(void)fputc('\\', out);
		(void)fputc(*c, out);
	}
}

void page_title(struct page *p, const char *title, const char *source)
{
	(void)fprintf(p->out,
		      "<!-- Generated from %s. Do not edit; run ./deploy/build --target reference "
		      "-->\n\n# %s\n",
		      source, title);
}

void page_man_title(struct page *p, const char *name, int section, const char *summary)
{
	(void)fprintf(p->out,
		      ".TH %s %d \"\" \"Shoal " SHOAL_VERSION
		      "\" \"Shoal Manual\"\n.nr HY 0\n.nh\n.ds AD l\n.ad l\n"
		      ".SH NAME\n%s \\- %s\n",
		      name, section, name, summary);
}

void page_section(struct page *p, const char *title)
{
	(void)fputs(p->man ? ".SH " : "\n## ", p->out);
	for (const char *c = title; *c; c++)
		(void)fputc(p->man ? toupper((unsigned char)*c) : *c, p->out);
	(void)fputc('\n', p->out);
}

void page_subsection(struct page *p, const char *title)
{
	if (p->man) {
		(void)fputs(".SS ", p->out);
		man_escape(p->out, title);
	} else {
		(void)fprintf(p->out, "\n### %s\n", title);
	}
}

void page_text(struct page *p, const char *format, ...)
{
	auto_buf text = BUF_INIT(TEXT_MAX);
	va_list args;

	va_start(args, format);
	(void)buf_vaddf(&text, format, args);
	va_end(args);
	(void)fputs(p->man ? ".PP\n" : "\n", p->out);
	if (p->man) {
		man_escape(p->out, buf_text(&text));
	} else {
		markdown_escape(p->out, buf_text(&text));
		(void)fputc('\n', p->out);
	}
}

void page_code(struct page *p, const char *format, ...)
{
	auto_buf text = BUF_INIT(TEXT_MAX);
	va_list args;

	va_start(args, format);
	(void)buf_vaddf(&text, format, args);
	va_end(args);
	if (p->man) {
		(void)fputs(".PP\n.EX\n", p->out);
		man_escape(p->out, buf_text(&text));
		(void)fputs(".EE\n", p->out);
	} else {
		(void)fprintf(p->out, "\n```\n%s\n```\n", buf_text(&text));
	}
}

void page_table(struct page *p, const char *const *columns)
{
	p->columns = columns;
	if (p->man)
		return;
	(void)fputc('\n', p->out);
	page_row(p, columns);
	for (; *columns; columns++)
		(void)fputs("|---", p->out);
	(void)fputs("|\n", p->out);
}

static void man_row(struct page *p, const char *const *cells)
{
	(void)fputs(".TP\n", p->out);
	for (size_t i = 0; cells[i]; i++) {
		if (!*cells[i])
			continue;
		if (i >= 2)
			(void)fprintf(p->out, ".br\n%s: ", p->columns[i]);
		man_escape(p->out, cells[i]);
	}
}

void page_row(struct page *p, const char *const *cells)
{
	if (p->man) {
		man_row(p, cells);
		return;
	}
	for (; *cells; cells++) {
		(void)fputs("| ", p->out);
		markdown_escape(p->out, *cells);
		(void)fputc(' ', p->out);
	}
	(void)fputs("|\n", p->out);
}
