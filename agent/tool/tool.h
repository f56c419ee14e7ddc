/*
 * Runs restic, rsync or git in a jail (runtime/container/jail/jail_tool.h). Use it on the event
 * loop.
 *
 * The tool sees only its own program, its libraries, /dev/null, and what is listed here. If it runs
 * as root, it also has an empty /tmp in memory. It dies with the daemon.
 */
#pragma once

#include "agent/engine/engine_impl.h"

#define TOOL_RELAY "/libexec/shoal-shim --relay" /* a remote shell in a jail with `relay` */
#define TOOL_SSH "/libexec/ssh"                  /* its path in a jail with `ssh` */
#define TOOL_HOME "/home"
#define TOOL_CA_FILE "/etc/ssl/certs/ca-certificates.crt"

struct tool;

enum tool_program { TOOL_RESTIC, TOOL_RSYNC, TOOL_GIT };

/* The access that the tool has to files, regardless of their owners. */
enum tool_rights {
	TOOL_CONTENTS, /* read them, and change them in writable mounts */
	TOOL_READ,     /* also read all of their extended attributes */
	TOOL_RESTORE,  /* also set owners, modes and extended attributes, and create device nodes */
	TOOL_UNPRIVILEGED, /* none: it runs as jail_tool_uid(), whose home directory is TOOL_HOME */
};

/* A directory of the host without the mounts below it. It is nodev, nosuid and noexec. */
struct tool_mount {
	const char *source; /* a path that no container can change, unless `inode` is set */
	const char *target;
	bool writable;
	bool create;    /* a missing source is created, but not its parent */
	uint64_t inode; /* if it is not 0, a source with another inode number is refused */
};

/* A read-only file that exists only in memory. It may be secret. */
struct tool_file {
	const char *target;
	const void *text; /* it ends at the first NUL, if any, and a newline is added */
	size_t len;
};

/* tool_start() copies what it needs. The caller keeps its descriptors. */
struct tool_config {
	enum tool_program program;
	const char *const *args; /* without the program's name; ends with NULL */
	const char *const *env;  /* likewise, or NULL; it may be secret */
	const struct tool_mount *mounts;
	size_t n_mounts;
	/*
	 * Files or directories that the tool sees in place of others. Each target is a path of the
	 * host in the source of one read-only mount, which is the same for all.
	 */
	const struct tool_mount *covers;
	size_t n_covers;
	const struct tool_file *files;
	size_t n_files;
	enum tool_rights rights;
	int input, output; /* stdin and stdout, or -1 for /dev/null; they may be one socket */
	bool network;      /* the host's IP network, resolver settings and CA certificates */
	const char *hosts; /* if set, these lines of a hosts file replace the resolver settings */
	bool ssh;          /* adds TOOL_SSH */
	bool relay;        /* adds TOOL_RELAY, which connects its standard streams to `input` */
	bool background;   /* low CPU and I/O priority */
	const char *hostname; /* NULL: "shoal" */
	bool skip_pid;        /* no process has the PID that other tools have in their jails */
	unsigned stall_ms; /* if not 0, it is killed once it has been nearly idle for this long */
	uint64_t memory_bytes, file_bytes; /* if not 0, limits of each process and of each file */
	bool cut_lines; /* a line of more than LIMIT_TOOL_LINE is shortened, and not dropped */
	bool paced;     /* a write to stdout blocks until the previous one has been read */

	/* Either of these replaces `output`. The buffer must outlast the tool. */
	struct buf *output_buf; /* if it overflows, the tool is killed and fails with -EMSGSIZE */
	void (*output_line)(void *arg, char *line);
	/* Optional. Receives each line of stderr, and may edit it. Both may call tool_kill(). */
	void (*error_line)(void *arg, char *line);
	/*
	 * Is called once, never synchronously, when all of the tool's processes have ended. The
	 * tool is freed afterwards. `status` is the exit status, 128 plus a signal, -ECANCELED
	 * after tool_kill() unless it has succeeded, or -ETIMEDOUT after a stall. `errors` is the
	 * end of stderr as one printable line, which fits into an error message.
	 */
	void (*done)(void *arg, int status, const char *errors);
	void *arg;
};

/* Returns -ENOPKG, with the name of the package, if the program is missing. It holds the engine. */
int tool_start(struct engine *engine, const struct tool_config *c, struct tool **ret,
	       struct err *e);
/* Sends SIGINT, and SIGKILL after LIMIT_TOOL_EXIT_MS. It is idempotent. `done` is still called. */
void tool_kill(struct tool *t);
/*
 * Kills the tool without a grace period, and reads no more of its stdout until it has ended. If
 * `output_line` calls this, a `paced` tool completes at most one more write to stdout.
 */
void tool_abort(struct tool *t);

/* Overwrites each occurrence of the secret in a line of output. */
void tool_hide(char *line, const char *secret, size_t n);
/* The same for PASSWORD, if `url` is of the form ...//USER:PASSWORD@... */
void tool_hide_password(char *line, const char *url);
