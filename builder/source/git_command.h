/*
 * Running the host's git on behalf of a build.
 *
 * git gets nothing of the host's configuration, keys or environment. It runs no hooks, and can use
 * only the transports http, https, git and ssh, also for submodules. Credentials reach it through
 * its environment, so that they appear neither in its arguments nor in a repository.
 */
#pragma once

#include "builder/common/ssh_socket.h"
#include "builder/source/git_url.h"

struct git_command {
	const struct build_job *job;
	struct build_vertex *vertex; /* receives the messages */
	int stall_s;                 /* without any output, after which git is killed */
	char *program;
	struct strs env;
	struct ssh_socket *agent;
	int agent_dir;
	int known_hosts; /* a memory file with the client's known SSH hosts */
	int disk; /* borrowed; git is killed if this file system runs out of space. May be -1 */
};

/* Finds git, and asks the client for credentials. Call git_command_done() in any case. */
int git_command_init(struct git_command *g, const struct build_job *job, struct build_vertex *v,
		     const struct git_url *url, struct err *e);
void git_command_done(struct git_command *g);

/*
 * Runs git in `dir` with NULL-terminated arguments. Appends its standard output to `ret` unless
 * that is NULL. Returns -EREMOTEIO and git's error message if it fails, -EKEYREJECTED if ssh has
 * refused the server's host key, or -EPERM if the server has a link-local address.
 */
int git_command_run(struct git_command *g, const char *dir, const char *const *args,
		    struct buf *ret, struct err *e);
#define GIT_RUN(g, dir, ret, e, ...) \
	git_command_run(g, dir, (const char *const[]){__VA_ARGS__, NULL}, ret, e)
