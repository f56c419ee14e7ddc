/*
 * The journal of calls that the daemon owes to volume plugins.
 *
 * A plugin keeps a volume attached until each Mount has had its Unmount. An entry is therefore
 * durable before the Mount is sent, and stays until the Unmount has succeeded. While the mount is
 * in use, the entry has a holder, such as a container's ID. Without one it is due, and is retried
 * whenever its plugin is ready. The Remove of an anonymous volume is an entry that is due at once.
 *
 * All functions are thread-safe. Those that take a client block, so they belong in a JOB_THREAD.
 */
#pragma once

#include "agent/volume/plugin_client.h"

struct plugin_journal;

/* Loads the entries in `dir`. Those whose holder `holds` does not confirm become due. It blocks. */
struct plugin_journal *plugin_journal_open(const char *dir,
					   bool (*holds)(void *arg, const char *holder), void *arg);
void plugin_journal_free(struct plugin_journal *j);

/*
 * Mounts the volume for `holder` and returns its path on the host, which the caller frees. Call
 * plugin_journal_release() afterwards, even after a failure. Errors are those of plugin_call().
 */
int plugin_journal_mount(struct plugin_journal *j, struct plugin_client *c, const char *driver,
			 const char *volume, const char *holder, char **ret_path, struct err *e);
/* Records a pending removal, which waits until `holder`, if set, releases the volume. Blocks. */
int plugin_journal_remove(struct plugin_journal *j, const char *driver, const char *volume,
			  const char *holder, struct err *e);
/* Makes the calls of the holder's entries. Those that fail are logged and become due. */
void plugin_journal_release(struct plugin_journal *j, struct plugin_client *c, const char *holder);
/* Drops the volume's due entries, after it was removed. It blocks. */
void plugin_journal_forget(struct plugin_journal *j, const char *driver, const char *volume);

/*
 * Moves the holder's entries to a new, unique holder, which it returns and the caller frees. A slow
 * release of that one cannot take the mounts that `holder` makes later. It does not block.
 */
char *plugin_journal_hand_over(struct plugin_journal *j, const char *holder);

enum plugin_unmount { PLUGIN_UNMOUNT_NONE, PLUGIN_UNMOUNT_DUE, PLUGIN_UNMOUNT_RUNNING };
/* Returns the state of the Unmount calls that are retried for the volume. It does not block. */
enum plugin_unmount plugin_journal_unmount_state(struct plugin_journal *j, const char *driver,
						 const char *volume);
/* Returns whether plugin_journal_retry() would make a call. */
bool plugin_journal_is_due(struct plugin_journal *j, const char *driver);
/* Makes the calls of the plugin's due entries. */
void plugin_journal_retry(struct plugin_journal *j, struct plugin_client *c, const char *driver);
