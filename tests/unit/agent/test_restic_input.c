/*
 * A repository's settings, and restic's list of snapshots.
 */
#include "unit/test.h"

#include "agent/engine/engine_restic.h"
#include "agent/mover/tools/restic_access.h"
#include "model/swarm/restic_snapshot.h"

#define BYTES(text) ((struct bytes){(uint8_t *)(uintptr_t)(text), strlen(text)})
#define ID(digit) \
	"\"id\":\"" digit "123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\""
#define SNAPSHOT(digit, tags)                                                              \
	"{" ID(digit) ",\"hostname\":\"swarm\",\"time\":\"200" digit "-01-01T00:00:00Z\"," \
		      "\"paths\":[\"/volumes/a\",\"/volumes/a/b\",\"/etc\"],\"tags\":[" tags "]}"
#define SLOT "\"service=db\",\"slot=2\",\"history=ab\""

static int check(const char *url, const char *environment)
{
	return engine_restic_check(
		&(struct repository){.url = BYTES(url), .environment = BYTES(environment)}, NULL);
}

static void test_settings_that_run_programs_or_read_files_are_refused(void **state)
{
	static const char *const urls[] = {"rclone:remote:", "relative", "local:relative", "",
					   "sftp:host:/without/a/key"};
	static const char *const variables[] = {"RESTIC_PASSWORD_COMMAND=x",
						"LD_PRELOAD=x",
						"PATH=/tmp",
						"RESTIC_REPOSITORY=/x",
						"AWS_SHARED_CREDENTIALS_FILE=x",
						"GOGC",
						"GOGCX=1",
						"GOGC=1\nTMPDIR=/"};

	assert_int_equal(check("s3:host/bucket", "# x\r\nAWS_ACCESS_KEY_ID=a\r\n\nGOGC=20"), 0);
	assert_int_equal(check("local:/path", ""), 0);
	for (size_t i = 0; i < ARRAY_LEN(urls); i++)
		assert_int_equal(check(urls[i], ""), -EINVAL);
	for (size_t i = 0; i < ARRAY_LEN(variables); i++)
		assert_int_equal(check("/path", variables[i]), -EINVAL);
	assert_int_equal(
		engine_restic_check(&(struct repository){.url = BYTES("/path"),
							 .password = {(uint8_t[]){'a', 0}, 2}},
				    NULL),
		-EINVAL);
}

static void test_credentials_are_hidden_in_messages(void **state)
{
	const struct repository r = {
		.url = BYTES("rest:https://user:pa@ss@host:8000/"),
		.environment =
			BYTES("AWS_SESSION_TOKEN=token\nHTTP_PROXY=http://a:word@b\nGOGC=8")};
	CLEANUP(restic_access_done) struct restic_access a;
	char line[] = "user:pa@ss@host:8000 token word token password";

	assert_int_equal(restic_access_init(&a, &r, "backup", NULL), 0);
	restic_access_hide(&a, line);
	assert_string_equal(line, "user:*****@host:8000 ***** **** ***** password");
}

static void test_the_list_has_only_valid_snapshots_and_the_oldest_first(void **state)
{
	static const char *const listed[] = {
		SNAPSHOT("2", "\"shoal\",\"stack=shop\"," SLOT),
		SNAPSHOT("1", "\"shoal\",\"swarm-state\""),
		SNAPSHOT("3", SLOT),
		SNAPSHOT("4", "\"shoal\",\"stack=a\",\"stack=b\"," SLOT),
		SNAPSHOT("5", "\"shoal\",\"service=db\",\"slot=-1\",\"history=ab\""),
		SNAPSHOT("x", "\"shoal\"," SLOT)};
	CLEANUP(restic_snapshots_done) struct restic_snapshots list = {0};
	auto_buf text = BUF_INIT(4096);

	for (size_t i = 0; i < ARRAY_LEN(listed); i++)
		(void)buf_addf(&text, "%s%s", i ? "," : "[", listed[i]);
	assert_int_equal(restic_snapshots_parse(text.p, text.len, &list, NULL), -EBADMSG);
	(void)buf_addc(&text, ']');
	assert_int_equal(restic_snapshots_parse(text.p, text.len, &list, NULL), 0);
	assert_int_equal(list.n, 2);
	assert_true(list.v[0].is_state);
	assert_string_equal(list.v[1].stack, "shop");
	assert_int_equal(list.v[1].slot, 2);
	assert_int_equal(list.v[1].volumes.n, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_settings_that_run_programs_or_read_files_are_refused),
		TEST(test_credentials_are_hidden_in_messages),
		TEST(test_the_list_has_only_valid_snapshots_and_the_oldest_first),
	};

	return RUN_TESTS(tests);
}
