/*
 * Tests of the decoder, the line iterator and the reader of one-line values.
 */
#include "unit/test.h"

#include "base/text/encoding.h"
#include "base/text/lines.h"

#define BYTES(text) text, sizeof(text) - 1

static void lines_end_with_lf_crlf_or_cr(void **state)
{
	/* The text, its lines, and its lines in a format of Docker, or NULL if that refuses it. */
	static const char *const rows[][3] = {
		{"", "", ""},
		{"a\n\nb", "1a|2|3b|", "1a|2|3b|"},
		{"a\r\nb\r\r\nc\r", "1a|2b|3c|", "1a|2b|3c|"},
		{"a\rb\n", "1a|2b|", "1a\rb|"},
		{"a\r", "1a|", "1a|"},
		{"a\r\rb\r", "1a|2|3b|", NULL},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		for (size_t docker = 0; docker < 2; docker++) {
			struct text_lines l = TEXT_LINES(rows[i][0], strlen(rows[i][0]));
			auto_buf got = BUF_INIT(100);

			if (docker &&
			    text_lines_docker("f", rows[i][0], strlen(rows[i][0]), &l, NULL) < 0) {
				assert_null(rows[i][2]);
				continue;
			}
			while (text_line_next(&l))
				(void)buf_addf(&got, "%zu%.*s|", l.number, (int)l.n, l.line);
			assert_string_equal(buf_text(&got), str_or_empty(rows[i][1 + docker]));
		}
	}
}

static void a_value_is_the_visible_text_of_one_line(void **state)
{
	static const struct {
		const char *file;
		size_t n;
		const char *value_or_error;
	} rows[] = {
		{BYTES(""), ""},
		{BYTES(" \r\n"), ""},
		{BYTES("\n\t k y\xc2\xa0\r\n\r\n"), "k y"},
		{BYTES("\xef\xbb\xbf\xef\xbb\xbfk"), "k"},
		{BYTES("\xff\xfek\0\x3d\xd8\x00\xde\r\0\n\0"), "k\xf0\x9f\x98\x80"},
		{BYTES("\xfe\xff\0k\0\n"), "k"},
		{BYTES("k\n\ny"), "f:3: the value must be one line; remove the others"},
		{BYTES("k\0y\0"), "f:1: this line contains a NUL byte"},
		{BYTES("\r\n\xe9"), "f:2: this line is not UTF-8"},
		{BYTES("\xff\xfe\x3d\xd8k\0"), "f:1: this line is not UTF-8"},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_buf text = BUF_INIT(100);
		struct err e = ERR_INIT;

		(void)buf_add(&text, rows[i].file, rows[i].n);
		if (text_value_read("f", &text, &e) < 0)
			e.msg[strlen(rows[i].value_or_error)] = '\0';
		assert_string_equal(e.code ? e.msg : buf_text(&text), rows[i].value_or_error);
	}
}

/* A repository's password may be random bytes that happen to begin with a mark. */
static void invalid_text_is_decoded_as_in_every_release(void **state)
{
	auto_buf text = encoding_decoded(BYTES("\xff\xfe\x3d\xd8k\0\x01\xdcx"));

	assert_string_equal(buf_text(&text), "\xed\xa0\xbdk\xed\xb0\x81");
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		TEST(lines_end_with_lf_crlf_or_cr),
		TEST(a_value_is_the_visible_text_of_one_line),
		TEST(invalid_text_is_decoded_as_in_every_release),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
