/*
 * Tests of the filter that withholds values from readers.
 */
#include "unit/test.h"

#include <string.h>

#include "api/withhold.h"

/* Returns the text with double quotes in place of single ones, and WITHHELD in place of "#". */
static char *json_expand(const char *text)
{
	struct buf ret = BUF_INIT(4096);

	for (; *text; text++)
		(void)(*text == '#' ? buf_adds(&ret, WITHHELD)
				    : buf_addc(&ret, (char)(*text == '\'' ? '"' : *text)));
	return buf_take(&ret);
}

/* Checks the result for pieces of every size. */
static void assert_filtered(const char *input, const char *expected)
{
	auto_free char *in = json_expand(input), *want = json_expand(expected);
	size_t len = strlen(in);

	for (size_t piece = 1; piece <= len; piece++) {
		auto_free struct withholder *w = withholder_new();
		auto_buf out = BUF_INIT(4096);

		for (size_t at = 0; at < len; at += piece)
			withholder_feed(w, in + at, MIN_OF(piece, len - at), &out);
		assert_string_equal(buf_text(&out), want);
	}
}

static void variables_keep_only_their_names(void **state)
{
	assert_filtered("{'Env':['A=1','B','C=','D=\\'],\\\\','E\\u003dx'],'Dir':'F=1'}",
			"{'Env':['A=#','B','C=#','D=#','E=#'],'Dir':'F=1'}");
	assert_filtered("{ 'Env' : [ 'A=1' ] }\n\n{'Env':null,'X':['A=1']}",
			"{ 'Env' : [ 'A=#' ] }\n\n{'Env':null,'X':['A=1']}");
}

static void only_the_options_of_logs_and_volumes_are_withheld(void **state)
{
	assert_filtered(
		"{'LogDriver':{'Name':'n','Options':{'a':'1','b':''}},'Options':{'a':'1'}}",
		"{'LogDriver':{'Name':'n','Options':{'a':'#','b':'#'}},'Options':{'a':'1'}}");
	assert_filtered("[{'Mountpoint':'/m','Status':{'a':[{'b':'1'},2]}},{'Status':'up'}]",
			"[{'Mountpoint':'/m','Status':{'a':[{'b':'#'},2]}},{'Status':'up'}]");
}

static void labels_stay_whatever_their_names(void **state)
{
	const char *text = "{'Labels':{'CreatedBy':'ann','Env':'a=b','Method':'m','Path':'/'}}";

	assert_filtered(text, text);
}

static void a_change_is_withheld_if_its_field_is(void **state)
{
	assert_filtered("[{'Field':'T.Env.A','From':'1','To':'2'},{'Field':'T.Image','To':'i'}]",
			"[{'Field':'T.Env.A','From':'#','To':'#'},{'Field':'T.Image','To':'i'}]");
}

#define OPEN "[[[[[[[[[[[[[[[["
#define CLOSE "]]]]]]]]]]]]]]]]"

static void everything_below_the_deepest_level_is_withheld(void **state)
{
	assert_filtered(OPEN OPEN "'a',{'b':'c'},'d'" CLOSE CLOSE,
			OPEN OPEN "'a',{'#':'#'},'d'" CLOSE CLOSE);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(variables_keep_only_their_names),
		cmocka_unit_test(only_the_options_of_logs_and_volumes_are_withheld),
		cmocka_unit_test(labels_stay_whatever_their_names),
		cmocka_unit_test(a_change_is_withheld_if_its_field_is),
		cmocka_unit_test(everything_below_the_deepest_level_is_withheld),
	};

	return RUN_TESTS(tests);
}
