/*
 * Reading a Dockerfile. It follows "Parser directives" in the Dockerfile reference.
 */
#include "builder/dockerfile/dockerfile.h"

#include <string.h>

#include "base/limits/build/language.h"
#include "base/text/encoding.h"
#include "base/text/lines.h"
#include "base/text/utf8.h"
#include "builder/dockerfile/reader.h"

static const char *const directive_names[DIRECTIVE_COUNT] = {
	[DIRECTIVE_SYNTAX] = "syntax",
	[DIRECTIVE_ESCAPE] = "escape",
	[DIRECTIVE_CHECK] = "check",
};

/* Converts CRLF to LF. This includes heredocs. */
static int line_endings_convert(struct buf *text, struct err *e)
{
	struct text_lines l;
	size_t n = 0;

	if (text_lines_docker("Dockerfile", text->p, text->len, &l, e) < 0)
		return -EINVAL;
	while (text_line_next(&l)) {
		const bool is_ended = l.rest > l.line + l.n;

		memmove(text->p + n, l.line, l.n);
		n += l.n;
		if (is_ended)
			text->p[n++] = '\n';
	}
	buf_cut(text, n);
	return 0;
}

/* Returns 1 if the line is a directive, or 0 if it is not, which ends the directives. */
static int directive_read(struct dockerfile *file, const char *line, unsigned number, struct err *e)
{
	const char *name, *value;
	size_t n, i = 0;

	line = word_skip(line, 0);
	if (*line != '#')
		return 0;
	name = word_skip(line, 1);
	n = strcspn(name, BLANKS "=\n");
	while (i < DIRECTIVE_COUNT &&
	       (strlen(directive_names[i]) != n || strncasecmp(directive_names[i], name, n) != 0))
		i++;
	value = word_skip(name, n);
	if (i == DIRECTIVE_COUNT || *value != '=')
		return 0;
	value = word_skip(value, 1);
	for (n = strcspn(value, "\n"); n > 0 && strchr(BLANKS, value[n - 1]);)
		n--;
	if (n == 0)
		return 0;
	if (file->directives[i].value)
		return err_set(e, -EINVAL, "only one %s parser directive can be used",
			       directive_names[i]);
	if (i == DIRECTIVE_ESCAPE && (n != 1 || (*value != '\\' && *value != '`')))
		return err_set(e, -EINVAL, "invalid escape token '%.*s'; use \\ or `",
			       (int)MIN_OF(n, (size_t)40), value);
	if (i == DIRECTIVE_ESCAPE)
		file->escape = *value;
	file->directives[i].value = xstrndup(value, n);
	file->directives[i].line = number;
	return 1;
}

int dockerfile_open(const char *text, size_t n, struct dockerfile *ret, struct err *e)
{
	unsigned number = 0;
	int rc = 1;

	ret->escape = '\\';
	ret->text = BUF_INIT(n + 1);
	(void)buf_add(&ret->text, text, n);
	/* Comments may be in any encoding, so only the instructions are validated, later. */
	encoding_decode(&ret->text);
	if (ret->text.len == 0)
		return err_set(e, -EINVAL, "the Dockerfile cannot be empty");
	if (memchr(ret->text.p, '\0', ret->text.len))
		return err_set(e, -EINVAL, "the file contains a NUL byte; save it as UTF-8 text");
	if (line_endings_convert(&ret->text, e) < 0)
		return -EINVAL;
	for (const char *line = ret->text.p; line && rc > 0; line = strchr(line, '\n')) {
		line += number++ > 0;
		if (number > 1 || strncmp(line, "#!", 2) != 0)
			rc = directive_read(ret, line, number, e);
	}
	if (rc < 0)
		ret->first_line = ret->last_line = number;
	return MIN_OF(rc, 0);
}

static bool is_utf8(const char *text)
{
	for (size_t left = strlen(text), n; left > 0; left -= n, text += n) {
		n = utf8_length((const unsigned char *)text, left);
		if (n == 0)
			return false;
	}
	return true;
}

static int instruction_check(const struct dockerfile *file, const struct instruction *in,
			     size_t *n_words, struct err *e)
{
	bool valid = is_utf8(in->keyword == KEYWORD_ONBUILD ? in->args.v[0] : in->text);

	LIST_EACH (doc, &in->heredocs)
		valid &= is_utf8(doc->content);
	if (!valid)
		return err_set(
			e, -EINVAL,
			"this instruction is not UTF-8: save the file as UTF-8, or convert it "
			"(from Latin-1 with `iconv -f latin1 -t utf-8`)");
	if (file->instructions.n == LIMIT_DOCKERFILE_INSTRUCTIONS)
		return err_set(e, -EMSGSIZE, "the file has more than %d instructions; combine them",
			       LIMIT_DOCKERFILE_INSTRUCTIONS);
	*n_words += in->flags.n + in->args.n + in->heredocs.n;
	if (*n_words > LIMIT_DOCKERFILE_WORDS)
		return err_set(e, -EMSGSIZE, "the file has more than %d flags and arguments",
			       LIMIT_DOCKERFILE_WORDS);
	return 0;
}

int dockerfile_parse(struct dockerfile *file, struct err *e)
{
	struct instruction_reader reader = {.at = buf_text(&file->text), .escape = file->escape};
	size_t n_words = 0;

	for (;;) {
		struct instruction in = {0};
		int rc = instruction_read(&reader, &in, e);

		if (rc == 0)
			break;
		if (rc > 0)
			rc = instruction_check(file, &in, &n_words, e);
		if (rc < 0) {
			file->first_line = in.first_line;
			file->last_line = in.last_line;
			instruction_done(&in);
			return rc;
		}
		*LIST_ADD(&file->instructions) = in;
	}
	buf_done(&file->text);
	return 0;
}

void dockerfile_done(struct dockerfile *file)
{
	buf_done(&file->text);
	for (size_t i = 0; i < DIRECTIVE_COUNT; i++)
		free(file->directives[i].value);
	LIST_EACH (in, &file->instructions)
		instruction_done(in);
	free(file->instructions.v);
	*file = (struct dockerfile){0};
}
