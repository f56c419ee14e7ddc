/*
 * Counts in a file through mmap(), and prints each number after it has stored it. It never syncs,
 * so the page stays dirty and most writes change no timestamp. Used by test_snapshot_databases.py.
 */
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

int main(int argc, char **argv)
{
	int fd = argc == 2 ? open(argv[1], O_RDWR | O_CREAT | O_CLOEXEC, 0600) : -1;
	volatile unsigned *count;

	if (fd < 0 || ftruncate(fd, sizeof *count) < 0)
		return 1;
	count = mmap(NULL, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	while (count != MAP_FAILED && printf("%u\n", ++*count) > 0 && fflush(stdout) == 0)
		(void)poll(NULL, 0, 20); /* the pace of the load */
	return 1;
}
