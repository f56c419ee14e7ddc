/*
 * Call stacks of traced processes, through libdw. See stack.h.
 */
#include "tests/faults/stack.h"

#include <elfutils/libdwfl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

#define OFFSETS_MAX 6  /* frames of the program that identify a call site */
#define FRAMES_MAX 100 /* frames to unwind, those of libraries included */
#define PROGRAM "program"

struct unwinder {
	Dwfl *dwfl;
	pid_t pid;
	ino_t program;
};

struct walk {
	struct unwinder *unwinder;
	const char *library;
	Dwarf_Addr offsets[OFFSETS_MAX];
	int n_offsets, n_frames;
};

/* .eh_frame is enough, and the standard callback might query a debuginfod server. */
static int debuginfo_none(Dwfl_Module *module, void **data, const char *name, Dwarf_Addr base,
			  const char *file, const char *link, GElf_Word crc, char **ret_path)
{
	return -1;
}

/*
 * Loads the file that is mapped at `pc`, or the program if `pc` is 0. It is opened through
 * map_files, because a shim's executable has no path.
 */
static Dwfl_Module *module_load(struct unwinder *u, Dwarf_Addr pc)
{
	unsigned long start, end, offset, inode, base = 0;
	Dwfl_Module *module = NULL;
	char path[96], line[4200];
	FILE *maps;

	(void)snprintf(path, sizeof path, "/proc/%d/maps", u->pid);
	maps = fopen(path, "re");
	if (!maps)
		return NULL;
	while (!module && fgets(line, sizeof line, maps)) {
		char *name = strrchr(line, '/');

		/* NOLINTNEXTLINE(cert-err34-c): the kernel writes these numbers */
		if (!name ||
		    sscanf(line, "%lx-%lx %*s %lx %*s %lu", &start, &end, &offset, &inode) != 4)
			continue;
		if (offset == 0)
			base = start;
		if (pc ? pc < start || pc >= end : inode != u->program)
			continue;
		name[strcspn(name, ". \n")] = '\0';
		(void)snprintf(path, sizeof path, "/proc/%d/map_files/%lx-%lx", u->pid, start, end);
		dwfl_report_begin_add(u->dwfl);
		module = dwfl_report_elf(u->dwfl, pc ? name + 1 : PROGRAM, path, -1, base, false);
		(void)dwfl_report_end(u->dwfl, NULL, NULL);
	}
	(void)fclose(maps);
	return module;
}

struct unwinder *unwinder_new(pid_t pid, ino_t program)
{
	static const Dwfl_Callbacks callbacks = {.find_debuginfo = debuginfo_none};
	struct unwinder *u = xmalloc(sizeof *u);

	*u = (struct unwinder){dwfl_begin(&callbacks), pid, program};
	if (module_load(u, 0))
		(void)dwfl_linux_proc_attach(u->dwfl, pid, true);
	return u;
}

void unwinder_free(struct unwinder *u)
{
	if (u)
		dwfl_end(u->dwfl);
	free(u);
}

static int frame_visit(Dwfl_Frame *frame, void *arg)
{
	struct walk *w = arg;
	Dwarf_Addr pc, start = 0, end = 0;
	Dwfl_Module *module;
	const char *name;

	if (++w->n_frames > FRAMES_MAX || !dwfl_frame_pc(frame, &pc, NULL))
		return DWARF_CB_ABORT;
	pc--; /* from the return address into the call */
	module = dwfl_addrmodule(w->unwinder->dwfl, pc);
	name = dwfl_module_info(module, NULL, &start, &end, NULL, NULL, NULL, NULL);
	if (pc < start || pc >= end) {
		module = module_load(w->unwinder, pc);
		name = dwfl_module_info(module, NULL, &start, &end, NULL, NULL, NULL, NULL);
	}
	if (!name)
		return DWARF_CB_ABORT;
	if (strcmp(name, PROGRAM) != 0) {
		if (!w->library && !w->n_offsets && strcmp(name, "libc") != 0)
			w->library = name;
		return DWARF_CB_OK;
	}
	for (int i = 0; i < w->n_offsets; i++)
		if (w->offsets[i] == pc - start)
			return DWARF_CB_OK;
	w->offsets[w->n_offsets++] = pc - start;
	return w->n_offsets < OFFSETS_MAX ? DWARF_CB_OK : DWARF_CB_ABORT;
}

void unwinder_describe(struct unwinder *u, pid_t tid, char ret[STACK_TEXT_MAX])
{
	struct walk w = {.unwinder = u};
	int n;

	(void)dwfl_getthread_frames(u->dwfl, tid, frame_visit, &w);
	n = snprintf(ret, STACK_TEXT_MAX, "%.64s", w.library ? w.library : "-");
	for (int i = 0; i < w.n_offsets; i++)
		n += snprintf(ret + n, STACK_TEXT_MAX - (size_t)n, ",%lx", w.offsets[i]);
}
