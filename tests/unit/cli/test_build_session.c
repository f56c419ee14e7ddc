/*
 * The session of a build gives the daemon only what the user named. The test plays the daemon.
 */
#include "unit/test.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/file.h"
#include "base/filesync/filesync.h"
#include "base/http/http_client_dial.h"
#include "cli/build/session.h"
#include "model/buildkit/content.h"

#define TEXT_DIGEST "sha256:982d9e3eb996f559e633f4d194def3761d909f5a3b647d1a851fead67c32c9d1"

static struct {
	char dir[32];
	int daemon_fd, agent_fd;
	struct cli cli;
	struct build_spec spec;
	struct client_session session;
	struct grpc_conn *daemon;
} rig;

static struct err e;

static int dial(const char *url, struct err *err)
{
	static const char upgraded[] = "HTTP/1.1 101 Switching Protocols\r\n\r\n";
	int fds[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
	assert_int_equal(file_write_fd(fds[0], upgraded, strlen(upgraded)), 0);
	rig.daemon_fd = fds[0];
	return fds[1];
}

static void files_create(void)
{
	static const char *const paths[] = {"context/file", "Dockerfile", "neighbour"};
	const struct sockaddr_un agent = {AF_UNIX, "agent"};

	(void)snprintf(rig.dir, sizeof rig.dir, "/tmp/shoal-session-XXXXXX");
	assert_non_null(mkdtemp(rig.dir));
	assert_int_equal(chdir(rig.dir), 0);
	assert_ok(dir_make("context", 0700, &e), &e);
	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		assert_int_equal(file_write_unsynced(AT_FDCWD, paths[i], "text", 4, 0600), 0);
	assert_int_equal(symlink("../neighbour", "context/link"), 0);
	rig.agent_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(rig.agent_fd, (const struct sockaddr *)&agent, sizeof agent), 0);
	assert_int_equal(listen(rig.agent_fd, 1), 0);
}

static int setup(void **state)
{
	char head[4096];

	files_create();
	rig.cli = (struct cli){.http = http_client_new_dialing("test", dial)};
	rig.spec = (struct build_spec){.context = xstrdup("context"),
				       .dockerfile = xstrdup("Dockerfile")};
	assert_ok(build_spec_secret(&rig.spec, "id=given,src=context/file", &e), &e);
	assert_ok(build_spec_ssh(&rig.spec, "given=agent", &e), &e);
	assert_ok(build_spec_output(&rig.spec, "type=tar,dest=out.tar", &e), &e);
	assert_ok(build_spec_cache_from(&rig.spec, "type=local,src=from", &e), &e);
	assert_ok(build_spec_cache_to(&rig.spec, "type=local,dest=to", &e), &e);
	assert_ok(build_spec_finish(&rig.spec, true, false, &e), &e);
	assert_ok(client_session_open(&rig.session, &rig.cli, &rig.spec, NULL, NULL, &e), &e);
	assert_ok(client_session_start(&rig.session, &e), &e);
	for (size_t n = 0; n < 4 || memcmp(head + n - 4, "\r\n\r\n", 4) != 0; n++)
		assert_int_equal(read(rig.daemon_fd, head + n, 1), 1);
	assert_ok(grpc_connect(rig.daemon_fd, NULL, &rig.daemon, &e), &e);
	return 0;
}

static int teardown(void **state)
{
	(void)client_session_close(&rig.session, -ECANCELED, &e);
	grpc_conn_free(rig.daemon);
	table_done(&build_spec_table, &rig.spec);
	http_client_free(rig.cli.http);
	close(rig.agent_fd);
	return dir_remove(AT_FDCWD, rig.dir, &e);
}

static struct grpc_call *start(const char *path, const char *key, const char *value)
{
	struct grpc_call *call = NULL;
	struct strs metadata = {0};

	strs_add(&metadata, key);
	strs_add(&metadata, value);
	assert_ok(grpc_call_start(rig.daemon, path, &metadata, NULL, &call, &e), &e);
	strs_done(&metadata);
	return call;
}

/* Copies a directory of the client to "copy/a". `follow` may be NULL. */
static int fetch(const char *name, const char *follow)
{
	struct filesync_filter filter = {0};
	struct strs metadata = {0};
	auto_grpc_call *call = NULL;
	auto_close int dir = -1;
	int rc;

	if (follow)
		strs_add(&filter.follow, follow);
	filesync_request_write(name, &filter, &metadata);
	assert_ok(dir_make("copy/a", 0700, &e), &e);
	dir = open("copy/a", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	assert_ok(grpc_call_start(rig.daemon, BK_FILE_SYNC, &metadata, NULL, &call, &e), &e);
	rc = filesync_receive(call, &(struct filesync_target){.dir = dir}, &e);
	strs_done(&metadata);
	filesync_filter_done(&filter);
	return rc;
}

static void test_directories(void **state)
{
	assert_int_equal(fetch(".", NULL), -ENOENT);
	assert_int_equal(fetch(rig.dir, NULL), -ENOENT);
	(void)fetch("context", "../neighbour");
	assert_ok(fetch("context", "link"), &e);
	assert_ok(fetch("dockerfile", NULL), &e);
	assert_int_equal(access("copy/a/Dockerfile", F_OK), 0);
	assert_int_equal(access("copy/a/neighbour", F_OK), -1);
	assert_int_equal(access("copy/neighbour", F_OK), -1);
}

static int request_by_name(const char *path, const char *name)
{
	auto_grpc_call *call = start(path, "unused", "");
	auto_free char *copy = xstrdup(name);

	return grpc_exchange(call, &bk_name_table, &(struct bk_name){copy}, NULL, NULL, &e);
}

static void test_secrets_agents_and_uploads(void **state)
{
	auto_grpc_call *agent = start(BK_SSH_FORWARD, BK_SSH_ID, "agent");
	auto_grpc_call *upload = start(BK_UPLOAD, BK_UPLOAD_PATH, "/");

	assert_int_equal(request_by_name(BK_GET_SECRET, "given"), 0);
	assert_int_equal(request_by_name(BK_GET_SECRET, "neighbour"), -ENOENT);
	assert_int_equal(request_by_name(BK_GET_SECRET, "PATH"), -ENOENT);
	assert_int_equal(request_by_name(BK_SSH_CHECK, "given"), 0);
	assert_int_equal(request_by_name(BK_SSH_CHECK, ""), -ENOENT);
	assert_int_equal(grpc_call_finish(agent, &e), -ENOENT);
	assert_int_equal(grpc_call_finish(upload, &e), -ENOENT);
}

static void test_an_agent_is_relayed_until_it_closes(void **state)
{
	auto_grpc_call *call = start(BK_SSH_FORWARD, BK_SSH_ID, "given");
	int fd = accept4(rig.agent_fd, NULL, NULL, SOCK_CLOEXEC);
	struct bk_bytes response = {0};
	uint8_t byte = 'q';

	assert_ok(grpc_send(call, &bk_bytes_table, &(struct bk_bytes){{&byte, 1}}, &e), &e);
	byte = 0;
	assert_int_equal(read(fd, &byte, 1), 1);
	assert_int_equal(write(fd, &byte, 1), 1);
	assert_int_equal(grpc_receive(call, &bk_bytes_table, &response, &e), 1);
	assert_int_equal(response.data.p[0], 'q');
	table_done(&bk_bytes_table, &response);
	close(fd);
	assert_int_equal(grpc_receive(call, NULL, NULL, &e), -ECANCELED);
}

static int output_send(const char *id)
{
	auto_grpc_call *call = start(BK_FILE_SEND, BK_EXPORTER_ID, id);

	return grpc_call_finish(call, &e);
}

static void test_outputs(void **state)
{
	assert_int_equal(output_send("1"), -ENOENT); /* the image stays in the daemon */
	assert_int_equal(output_send("2"), -ENOENT);
	assert_int_equal(output_send("-1"), -ENOENT);
	assert_int_equal(output_send("0"), 0);
	assert_int_equal(output_send("0"), -EREMOTEIO);
}

static int blob_write(const char *store, const char *digest)
{
	const struct bk_content_write m = {
		BK_WRITE_COMMIT, (char *)"ref", 4, (char *)digest, 0, {(uint8_t *)"text", 4}};
	auto_grpc_call *call = start(BK_CONTENT_WRITE, BK_STORE_ID, store);

	return grpc_exchange(call, &bk_content_write_table, &m, NULL, NULL, &e);
}

static int blob_read(const char *store, const char *digest)
{
	auto_grpc_call *call = start(BK_CONTENT_READ, BK_STORE_ID, store);

	return grpc_exchange(call, &bk_content_read_table,
			     &(struct bk_content_read){.digest = (char *)digest}, NULL, NULL, &e);
}

static void test_cache_directories(void **state)
{
	assert_int_equal(blob_write("local:from", TEXT_DIGEST), -ENOENT);
	assert_int_equal(blob_write("local:context", TEXT_DIGEST), -ENOENT);
	assert_int_equal(blob_write("local:to", "sha256:../../../neighbour"), -EREMOTEIO);
	assert_int_equal(
		blob_write(
			"local:to",
			"sha256:0000000000000000000000000000000000000000000000000000000000000000"),
		-EREMOTEIO);
	assert_int_equal(blob_read("local:to", TEXT_DIGEST), -ENOENT);
	assert_ok(blob_write("local:to", TEXT_DIGEST), &e);
	assert_ok(blob_read("local:to", TEXT_DIGEST), &e);
	assert_int_equal(blob_read("local:to", "sha256:../../../neighbour"), -EREMOTEIO);
	assert_int_equal(rename("to", "other"), 0);
	assert_int_equal(blob_read("local:other", TEXT_DIGEST), -ENOENT);
	assert_int_equal(rename("other", "from"), 0);
	assert_ok(blob_read("local:from", TEXT_DIGEST), &e);
}

#define RIG_TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(test_directories),
		RIG_TEST(test_secrets_agents_and_uploads),
		RIG_TEST(test_an_agent_is_relayed_until_it_closes),
		RIG_TEST(test_outputs),
		RIG_TEST(test_cache_directories),
	};

	return RUN_TESTS(tests);
}
