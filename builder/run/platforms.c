/*
 * The platforms whose programs this host can run.
 *
 * A foreign platform needs an entry in binfmt_misc that matches its ELF header and has the flag F,
 * without which the kernel looks for the emulator inside the container. The format of the entries
 * is described in the kernel's Documentation/admin-guide/binfmt-misc.rst.
 */
#include <dirent.h>
#include <elf.h>
#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/id.h"
#include "builder/run/run_impl.h"
#include "runtime/image/format/platform.h"

#define BINFMT_DIR "/proc/sys/fs/binfmt_misc"
#define BINFMT_ENTRY_MAX 4096
#define HEADER_LEN sizeof(Elf64_Ehdr)

static const struct elf_platform {
	const char *name;
	uint8_t bits, order;
	uint16_t machine;
} elf_platforms[] = {
	{"linux/amd64", ELFCLASS64, ELFDATA2LSB, EM_X86_64},
	{"linux/arm64", ELFCLASS64, ELFDATA2LSB, EM_AARCH64},
	{"linux/riscv64", ELFCLASS64, ELFDATA2LSB, EM_RISCV},
	{"linux/ppc64", ELFCLASS64, ELFDATA2MSB, EM_PPC64},
	{"linux/ppc64le", ELFCLASS64, ELFDATA2LSB, EM_PPC64},
	{"linux/s390x", ELFCLASS64, ELFDATA2MSB, EM_S390},
	{"linux/386", ELFCLASS32, ELFDATA2LSB, EM_386},
	{"linux/mips64le", ELFCLASS64, ELFDATA2LSB, EM_MIPS},
	{"linux/mips64", ELFCLASS64, ELFDATA2MSB, EM_MIPS},
	{"linux/loong64", ELFCLASS64, ELFDATA2LSB, EM_LOONGARCH},
	{"linux/arm/v7", ELFCLASS32, ELFDATA2LSB, EM_ARM},
	{"linux/arm/v6", ELFCLASS32, ELFDATA2LSB, EM_ARM},
};

struct binfmt_entry {
	uint8_t magic[HEADER_LEN], mask[HEADER_LEN]; /* the mask is zero beyond the magic */
};

static void platform_add(struct strs *list, const char *name)
{
	if (!strs_has(list, name))
		strs_add(list, name);
}

/* Returns the rest of the line that starts with `key`, or NULL. The caller frees it. */
static char *binfmt_value(const char *text, const char *key)
{
	const char *at = strstr(text, key);

	return at ? xstrndup(at + strlen(key), strcspn(at + strlen(key), "\n")) : NULL;
}

static bool binfmt_parse(const char *text, struct binfmt_entry *ret)
{
	auto_free char *flags = binfmt_value(text, "\nflags:");
	auto_free char *magic = binfmt_value(text, "\nmagic ");
	auto_free char *mask = binfmt_value(text, "\nmask ");
	size_t n = strlen(str_or_empty(magic)) / 2;

	*ret = (struct binfmt_entry){0};
	if (strncmp(text, "enabled\n", strlen("enabled\n")) != 0 || !strstr(text, "\noffset 0\n") ||
	    !strchr(str_or_empty(flags), 'F') || !n || n > HEADER_LEN)
		return false;
	memset(ret->mask, 0xff, n);
	return hex_decode(magic, ret->magic, n) == 0 &&
	       (!mask || hex_decode(mask, ret->mask, n) == 0);
}

static bool binfmt_matches(const struct binfmt_entry *entry, const struct elf_platform *p)
{
	uint8_t header[HEADER_LEN] = {ELFMAG0, ELFMAG1,  ELFMAG2,   ELFMAG3,
				      p->bits, p->order, EV_CURRENT};
	size_t low = p->order == ELFDATA2MSB;

	header[offsetof(Elf64_Ehdr, e_type) + low] = ET_EXEC;
	header[offsetof(Elf64_Ehdr, e_machine) + low] = p->machine & 0xff;
	header[offsetof(Elf64_Ehdr, e_machine) + 1 - low] = p->machine >> 8;
	header[offsetof(Elf64_Ehdr, e_version) + 3 * low] = EV_CURRENT;
	for (size_t i = 0; i < HEADER_LEN; i++)
		if ((header[i] ^ entry->magic[i]) & entry->mask[i])
			return false;
	return true;
}

void run_emulated_platforms(const char *binfmt_dir, struct strs *ret)
{
	auto_buf text = BUF_INIT(BINFMT_ENTRY_MAX);
	bool found[ARRAY_LEN(elf_platforms)] = {0};
	DIR *dir = opendir(binfmt_dir);
	const struct dirent *file;
	struct binfmt_entry entry;
	bool enabled = dir && file_read_at(dirfd(dir), "status", &text) == 0 &&
		       strcmp(buf_text(&text), "enabled\n") == 0;

	while (enabled && (file = readdir(dir))) {
		buf_reset(&text);
		if (file_read_at(dirfd(dir), file->d_name, &text) < 0 ||
		    !binfmt_parse(buf_text(&text), &entry))
			continue;
		for (size_t i = 0; i < ARRAY_LEN(elf_platforms); i++)
			found[i] |= binfmt_matches(&entry, &elf_platforms[i]);
	}
	if (dir)
		closedir(dir);
	for (size_t i = 0; i < ARRAY_LEN(elf_platforms); i++)
		if (found[i])
			platform_add(ret, elf_platforms[i].name);
}

static void platforms_add_native_variants(struct strs *ret)
{
#ifdef __x86_64__
	static const char *const variants[] = {"v2", "v3", "v4"};
	struct image_platform native;

	image_platform_native(&native);
	for (size_t i = 0; i < ARRAY_LEN(variants); i++) {
		auto_free char *name = xasprintf("linux/amd64/%s", variants[i]);

		if (strcmp(variants[i], str_or_empty(native.variant)) <= 0)
			platform_add(ret, name);
	}
	table_done(&image_platform_table, &native);
	if (access("/proc/sys/abi/vsyscall32", F_OK) == 0) /* the kernel runs 32-bit programs */
		platform_add(ret, "linux/386");
#endif
}

void run_platforms(struct strs *ret)
{
	struct image_platform host = {0};
	auto_free char *name = NULL;

	(void)image_platform_read(NULL, &host, NULL);
	name = image_platform_text(&host);
	table_done(&image_platform_table, &host);
	platform_add(ret, name);
	platforms_add_native_variants(ret);
	run_emulated_platforms(BINFMT_DIR, ret);
}

bool run_platform_is_supported(const char *platform)
{
	CLEANUP(strs_done) struct strs names = {0};
	struct image_platform program = {0};
	bool supported = false;

	if (image_platform_read(platform, &program, NULL) < 0)
		return false;
	run_platforms(&names);
	STRS_EACH (name, &names) {
		struct image_platform host = {0};

		/* Not every 64-bit host runs 32-bit programs. */
		supported |= image_platform_read(name, &host, NULL) == 0 &&
			     strcmp(host.architecture, program.architecture) == 0 &&
			     image_platform_score(&host, &program) > 0;
		table_done(&image_platform_table, &host);
	}
	table_done(&image_platform_table, &program);
	return supported;
}
