/*
 * A checksummed second copy of the current term and vote.
 *
 * raft_uv stores both in two files without a checksum, so one flipped bit could make this manager
 * vote twice in a term. The copy is not synced, because that would slow down elections. It may
 * therefore be behind raft_uv's files, but never ahead of them.
 */
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/frame.h"
#include "base/mem.h"
#include "manager/raft/raft_disk_impl.h"

#define NOTE_NAME "term"
#define NOTE_MAGIC 0x316d726554536853ull /* "ShSTerm1" */
#define NOTE_LEN 32
#define TERMS_BEHIND (1ull << 20) /* a larger lag than this means corruption */

static int note_open(const struct raft_disk *d, int flags)
{
	auto_free char *path = xasprintf("%s/" NOTE_NAME, d->dir);

	return open(path, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
}

void disk_term_note(const struct raft_disk *d, uint64_t term, uint64_t vote)
{
	auto_close int fd = note_open(d, O_WRONLY | O_CREAT);
	uint8_t note[NOTE_LEN];

	le64_put(note, NOTE_MAGIC);
	le64_put(note + 8, term);
	le64_put(note + 16, vote);
	le64_put(note + 24, disk_crc(note, 24, 0));
	/* If the disk is full, the previous copy remains. */
	if (fd >= 0 && pwrite(fd, note, sizeof(note), 0) < 0)
		return;
}

bool disk_term_check(const struct raft_disk *d, uint64_t term, uint64_t vote, char *why,
		     size_t size)
{
	auto_close int fd = note_open(d, O_RDONLY);
	uint8_t note[NOTE_LEN];
	uint64_t noted, noted_vote;

	if (fd < 0 || pread(fd, note, sizeof(note), 0) != NOTE_LEN ||
	    le64_get(note) != NOTE_MAGIC || le64_get(note + 24) != disk_crc(note, 24, 0))
		return true; /* the copy was lost, or the log is from an older release */
	noted = le64_get(note + 8);
	noted_vote = le64_get(note + 16);
	if (term >= noted && term - noted < TERMS_BEHIND &&
	    (term != noted || noted_vote == 0 || vote == noted_vote))
		return true;
	(void)snprintf(why, size,
		       "%s/metadata1 or metadata2 is damaged: the term (%llu) or vote does not "
		       "match %s/" NOTE_NAME " (term %llu)",
		       d->dir, (unsigned long long)term, d->dir, (unsigned long long)noted);
	return false;
}
