/*
 * Calls engine_git.h for test_git.py, with as much of an engine as that uses.
 *
 *     git-tool ROOT REQUEST
 *
 * REQUEST is JSON with the members of struct git_request. `credential` is the path of a file, and
 * a `commit` selects a checkout. `proxy` and `no_proxy` are the daemon's settings, and `repeat`
 * counts further runs. Each result is printed as a line of JSON. The end of the standard input
 * cancels the run, or releases its checkout.
 */
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "agent/engine/engine_git.h"
#include "agent/engine/engine_impl.h"
#include "base/file.h"
#include "runtime/registry/policy/settings.h"

static struct engine engine;
static json_t *options;
static struct git_request request;
static struct git_run *run;
static struct git_checkout *checkout;
static uint64_t repeat;

static const char *text_of(const char *name)
{
	return json_string_value(json_object_get(options, name));
}

static uint64_t number_of(const char *name)
{
	return (uint64_t)json_integer_value(json_object_get(options, name));
}

void __wrap_engine_registry_settings(struct engine *from, struct registry_settings *ret);

void __wrap_engine_registry_settings(struct engine *from, struct registry_settings *ret)
{
	str_set(&ret->proxies.https, text_of("proxy"));
	str_set(&ret->proxies.none, text_of("no_proxy"));
}

static void on_result(void *arg, const struct git_result *result)
{
	json_t *line = json_pack("{s:i, s:s, s:s?, s:s?, s:s?, s:s?}", "status", -result->status,
				 "error", result->status ? err_text(result->error) : "", "commit",
				 result->commit, "branch", result->branch, "path",
				 result->checkout ? result->checkout->path : NULL, "subject",
				 result->checkout ? result->checkout->subject : NULL);

	if (json_dumpf(line, stdout, 0) < 0 || puts("") < 0 || fflush(stdout) != 0)
		abort();
	json_decref(line);
	checkout = result->checkout;
	run = repeat-- ? engine_git_resolve(&engine, &request, on_result, NULL) : NULL;
}

static void on_input_end(uv_poll_t *input, int status, int events)
{
	uv_close((uv_handle_t *)input, NULL);
	engine_git_cancel(run);
	engine_git_release(checkout);
}

int main(int argc, char **argv)
{
	auto_buf credential = BUF_INIT(1u << 20);
	uv_loop_t *loop = uv_default_loop();
	uv_poll_t input;

	if (argc != 3 || !(options = json_loads(argv[2], 0, NULL)) ||
	    file_read_at(AT_FDCWD, text_of("credential"), &credential) < 0)
		return 2;
	engine = (struct engine){
		.config = {.loop = loop, .data_root = argv[1], .exec_root = argv[1]},
		.shim_binary = open(SHIM_PATH, O_RDONLY | O_CLOEXEC)};
	request = (struct git_request){.url = text_of("url"),
				       .branch = text_of("branch"),
				       .commit = text_of("commit"),
				       .credential = {(uint8_t *)credential.p, credential.len},
				       .scoped = json_is_true(json_object_get(options, "scoped")),
				       .timeout_ms = number_of("timeout_ms"),
				       .max_bytes = number_of("max_bytes")};
	repeat = number_of("repeat");
	run = (request.commit ? engine_git_checkout : engine_git_resolve)(&engine, &request,
									  on_result, NULL);
	(void)uv_poll_init(loop, &input, STDIN_FILENO);
	(void)uv_poll_start(&input, UV_READABLE, on_input_end);
	(void)uv_run(loop, UV_RUN_DEFAULT);
	json_decref(options);
	return engine.holds != 0 || uv_loop_close(loop) != 0;
}
