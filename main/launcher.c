/*
 * The launcher, which starts a dynamically linked program of a release with the bundled libraries.
 *
 * A program names its dynamic loader by an absolute path, but a release runs from any directory.
 * The real program is therefore lib/NAME, and bin/NAME is a copy of this launcher. It does the
 * equivalent of
 *
 *     lib/LOADER --inhibit-cache --library-path lib --argv0 "$0" lib/NAME "$@"
 *
 * without a second execve(): it maps the loader as the kernel would, and jumps to it. The process
 * thus keeps its name, its command line, its environment and its /proc/self/exe.
 *
 * The launcher runs without libc, whose startup would slow down every command. It must not use
 * anything that needs a relocation, such as a table of strings. "Process Initialization" in the
 * System V ABI describes the stack that it receives and passes on.
 */
#include <elf.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stdint.h>
#include <stdnoreturn.h>
#include <sys/mman.h>
#include <sys/syscall.h>

#define LOADER_HEADERS_MAX 16 /* program headers; glibc's loader has about 9 */
#define EXIT_CANNOT_RUN 127   /* as the loader itself exits */

/*
 * _start reserves these words below the kernel's argc for the loader's arguments. An even number
 * keeps the stack aligned. It passes zero as the function that the program should run at its exit.
 */
#ifdef PRELOAD /* a library of lib/ that is loaded first */
#define ADDED_ARGUMENTS 8
#define ADDED_BYTES "64"
#else
#define ADDED_ARGUMENTS 6
#define ADDED_BYTES "48"
#endif

#if defined(__x86_64__)
#define LOADER "ld-linux-x86-64.so.2"

__asm__(".text\n"
	".globl _start\n"
	".type _start, @function\n"
	"_start:\n"
	"	sub $" ADDED_BYTES ", %rsp\n"
	"	mov %rsp, %rdi\n"
	"	call launcher_main\n"
	"	xor %edx, %edx\n"
	"	jmp *%rax\n");

static long call(long number, long a, long b, long c, long d, long e, long f)
{
	register long r10 __asm__("r10") = d;
	register long r8 __asm__("r8") = e;
	register long r9 __asm__("r9") = f;

	__asm__ volatile("syscall"
			 : "+a"(number)
			 : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
			 : "rcx", "r11", "memory");
	return number;
}
#elif defined(__aarch64__)
#define LOADER "ld-linux-aarch64.so.1"

__asm__(".text\n"
	".globl _start\n"
	".type _start, %function\n"
	"_start:\n"
	"	sub sp, sp, #" ADDED_BYTES "\n"
	"	mov x0, sp\n"
	"	bl launcher_main\n"
	"	mov x16, x0\n"
	"	mov x0, #0\n"
	"	br x16\n");

static long call(long number, long a, long b, long c, long d, long e, long f)
{
	register long x8 __asm__("x8") = number;
	register long x0 __asm__("x0") = a;
	register long x1 __asm__("x1") = b;
	register long x2 __asm__("x2") = c;
	register long x3 __asm__("x3") = d;
	register long x4 __asm__("x4") = e;
	register long x5 __asm__("x5") = f;

	__asm__ volatile("svc #0"
			 : "+r"(x0)
			 : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5)
			 : "memory");
	return x0;
}
#endif

uintptr_t launcher_main(uintptr_t *stack);

/* The stack protector needs these two from a program without libc. */
__attribute__((used)) static uintptr_t __stack_chk_guard;

__attribute__((used)) static noreturn void __stack_chk_fail(void)
{
	__builtin_trap();
}

static long length(const char *text)
{
	long n = 0;

	while (text[n])
		n++;
	return n;
}

static void print(const char *text)
{
	call(SYS_write, 2, (long)text, length(text), 0, 0, 0);
}

static noreturn void fail(const char *what, const char *path, const char *remedy)
{
	print(what);
	print(path);
	print(remedy);
	for (;;)
		call(SYS_exit_group, EXIT_CANNOT_RUN, 0, 0, 0, 0, 0);
}

/* Appends `text` to `path`, which has PATH_MAX bytes. */
static void append(char *path, const char *text)
{
	long used = length(path), n = length(text);

	if (used + n >= PATH_MAX)
		fail("cannot start from ", path, ": the path is too long; move the release\n");
	for (long i = 0; i <= n; i++)
		path[used + i] = text[i];
}

/* Returns the address of a value in the auxiliary vector. Linux supplies all that are used here. */
static uintptr_t *auxiliary(uintptr_t *vector, uintptr_t type)
{
	while (vector[0] != type && vector[0] != AT_NULL)
		vector += 2;
	return &vector[1];
}

/* Sets `lib` to the directory ../lib of this file, and `program` to the file of its name there. */
static void paths_find(const char *started_as, char *lib, char *program)
{
	static char self[PATH_MAX];
	long n = call(SYS_readlinkat, AT_FDCWD, (long)"/proc/self/exe", (long)self, PATH_MAX - 1, 0,
		      0);

	if (n <= 0) /* without /proc, only a start through a symbolic link fails */
		append(self, started_as);
	n = length(self);
	while (n > 0 && self[n - 1] != '/')
		n--;
	append(lib, self);
	lib[n] = '\0';
	append(lib, "../lib/");
	append(program, lib);
	append(program, self + n);
}

/* Maps one segment of the file `fd` at `base`, followed by its zeroed part. Returns 0 or -1. */
static int segment_map(long fd, const Elf64_Phdr *s, uintptr_t base, uintptr_t page)
{
	uintptr_t start = base + s->p_vaddr, skip = start % page;
	uintptr_t file_end = start + s->p_filesz, end = start + s->p_memsz;
	long access = (s->p_flags & PF_R ? PROT_READ : 0) | (s->p_flags & PF_W ? PROT_WRITE : 0) |
		      (s->p_flags & PF_X ? PROT_EXEC : 0);

	if (call(SYS_mmap, (long)(start - skip), (long)(s->p_filesz + skip), access,
		 MAP_PRIVATE | MAP_FIXED, fd, (long)(s->p_offset - skip)) < 0)
		return -1;
	if (end == file_end)
		return 0;
	/* The loader allocates from the rest of its last page, and expects zeros there too. */
	for (; file_end % page; file_end++)
		*(char *)file_end = 0;
	if (end <= file_end)
		return 0;
	return call(SYS_mprotect, (long)file_end, (long)(end - file_end), access, 0, 0, 0) ? -1 : 0;
}

/* Maps the loader and describes it in the auxiliary vector as the program that was executed. */
static void loader_map(const char *path, uintptr_t *vector)
{
	static struct {
		Elf64_Ehdr file;
		Elf64_Phdr segments[LOADER_HEADERS_MAX];
	} head;
	long fd = call(SYS_openat, AT_FDCWD, (long)path, O_RDONLY | O_CLOEXEC, 0, 0, 0);
	uintptr_t page = *auxiliary(vector, AT_PAGESZ), size = 0;
	long base;

	if (fd < 0)
		fail("cannot open ", path,
		     ": this program needs the lib directory of its release; install a symbolic "
		     "link to the program instead of a copy\n");
	if (call(SYS_read, fd, (long)&head, sizeof head, 0, 0, 0) != sizeof head ||
	    head.file.e_type != ET_DYN || head.file.e_phoff != sizeof head.file ||
	    head.file.e_phnum > LOADER_HEADERS_MAX)
		fail("cannot load ", path, ": the file is damaged; unpack the release again\n");
	for (int i = 0; i < head.file.e_phnum; i++)
		if (head.segments[i].p_type == PT_LOAD) /* they are sorted by address */
			size = head.segments[i].p_vaddr + head.segments[i].p_memsz;
	base = call(SYS_mmap, 0, (long)size, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	for (int i = 0; i < head.file.e_phnum; i++)
		if (base < 0 || (head.segments[i].p_type == PT_LOAD &&
				 segment_map(fd, &head.segments[i], (uintptr_t)base, page) < 0))
			fail("cannot map ", path,
			     ": check the memory limit, and that the file system and the security "
			     "policy allow its execution\n");
	call(SYS_close, fd, 0, 0, 0, 0, 0);
	*auxiliary(vector, AT_PHDR) = (uintptr_t)base + head.file.e_phoff;
	*auxiliary(vector, AT_PHNUM) = head.file.e_phnum;
	*auxiliary(vector, AT_ENTRY) = (uintptr_t)base + head.file.e_entry;
}

/* Completes the loader's stack, and returns its entry point. */
__attribute__((no_stack_protector)) uintptr_t launcher_main(uintptr_t *stack)
{
	static char lib[PATH_MAX], loader[PATH_MAX], program[PATH_MAX];
	uintptr_t argc = stack[ADDED_ARGUMENTS], *argv = &stack[ADDED_ARGUMENTS + 1];
	uintptr_t *vector = argv + argc + 1;

	while (*vector++) /* skips the environment */
		;
	/* libc takes its own guard from the first half of these 16 bytes. */
	__builtin_memcpy(&__stack_chk_guard, (char *)*auxiliary(vector, AT_RANDOM) + 8, 8);
	paths_find((char *)*auxiliary(vector, AT_EXECFN), lib, program);
	append(loader, lib);
	append(loader, LOADER);
	loader_map(loader, vector);

	stack[0] = argc + ADDED_ARGUMENTS;
	stack[1] = (uintptr_t)loader;
	stack[2] = (uintptr_t) "--inhibit-cache";
	stack[3] = (uintptr_t) "--library-path";
	/*
	 * The loader would split a path at its colons, but not what $ORIGIN expands to. It ignores
	 * $ORIGIN in secure mode, which a transition of SELinux or AppArmor can turn on.
	 */
	stack[4] = (uintptr_t)(*auxiliary(vector, AT_SECURE) ? lib : "$ORIGIN");
	stack[5] = (uintptr_t) "--argv0";
	stack[6] = argv[0];
#ifdef PRELOAD
	stack[7] = (uintptr_t) "--preload";
	stack[8] = (uintptr_t)PRELOAD;
#endif
	argv[0] = (uintptr_t)program;
	return *auxiliary(vector, AT_ENTRY);
}
