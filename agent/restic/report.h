/*
 * What the stderr and the exit status of one restic process reveal.
 *
 * This is the only place that knows the wording of restic's failures. It was compared with the
 * sources of 0.14 and 0.18; README.md lists the differences.
 */
#pragma once

#include "agent/engine/backup/engine_restic.h"

#define RESTIC_HOST_BYTES 64
#define RESTIC_SHORT_ID_LEN 8
/* Makes restic log its uploads and listings to stderr. See "Debug Logs" in its manual. */
#define RESTIC_TRACE "DEBUG_FUNCS=logger.*.Save,logger.*.List,rest.*.listv?"

struct restic_report {
	enum restic_op op;
	const struct strs *args; /* of the command; borrowed. It may end with NULL */
	int cause;               /* the status (engine_restic.h) that a message stands for, or 0 */
	char holder[RESTIC_HOST_BYTES];         /* the host name in a lock that it has run into */
	char lock_id[RESTIC_SHORT_ID_LEN + 1];  /* that lock's storage ID */
	int64_t lock_age_s;                     /* by this host's clock */
	char uncached[RESTIC_SHORT_ID_LEN + 1]; /* a repository whose cache it could not create */
	unsigned open_failures; /* attempts to find the repository that it will repeat */

	bool unlisted;    /* it could not get the snapshots' names */
	unsigned skipped; /* snapshots that it could not read */
	unsigned refused; /* files that it could not remove */
	char snapshot[RESTIC_SHORT_ID_LEN +
		      1];                      /* the first of those, or else one that it retries */
	char retried[RESTIC_SHORT_ID_LEN + 1]; /* set if its last message is about such a retry */
	bool snapshot_vanished;                /* one was removed after it had been listed */
	bool index_vanished;                   /* the same for a file of the index */
	bool data_vanished;                    /* data is not where the loaded index has it */
	bool corrupt;                          /* a file's contents did not match its name */

	bool lock_saved;    /* from the trace: it has stored its own lock */
	bool locks_pending; /* it is listing the locks after that, and has not received a list */
	bool locks_unseen;  /* such a listing has ended without a list and without an error */
	bool lock_vanished; /* it is retrying a lock that was removed after its listing */
	bool ssh_failed;    /* it could not start its SFTP session */
	bool ssh_warned;    /* ssh has begun its long warning about a changed host key */
	bool ssh_reported;  /* it has relayed a whole message of ssh */
};

/*
 * Returns the text of a line of stderr, which may be a JSON object. The text is no longer than the
 * line, and may have several lines. The caller frees it.
 */
char *restic_line_text(const char *line);
/* Returns whether a line of stderr names an item that a backup has failed on, but no reason. */
bool restic_line_lacks_reason(const char *line);
/* Returns whether a line of stdout reports that `prune` has found no snapshot. */
bool restic_line_reports_no_snapshots(const char *line);
/* Records a line of stderr and returns true if it is one that RESTIC_TRACE has caused. */
bool restic_report_trace_add(struct restic_report *r, const char *line);
/* Records one line of a text. Shortens it to what a user needs, which may be nothing. */
void restic_report_add(struct restic_report *r, char *line);
/* Returns the command's status (engine_restic.h). `exit_status` is that of agent/tool/tool.h. */
int restic_report_status(const struct restic_report *r, int exit_status);
/* Describes what is missing from the work of a command whose status is -EUCLEAN. */
void restic_report_describe(const struct restic_report *r, struct buf *ret);
