//go:build cgo && !windows

/*
 * Sends a process's calls of a shared function to another function.
 *
 * The problem: a library usually wraps a function of libc by exporting the same name.
 * That fails for a library that dlopen loads, as Python and Node load this one, since
 * the dynamic linker has found libc's function first.
 *
 * Invariants: only the dynamic linker's data changes, never code. Each change is one
 * aligned word, so a call on another thread reaches either of the two functions.
 * Each page gets its protection back.
 *
 * Steps:
 *
 *  1. Each symbol that defines the function gets the new address. Whatever is bound
 *     later then gets that address: lazy calls, further libraries and dlsym.
 *  2. Each relocation that is already bound to the function gets the new address too.
 */
#define _GNU_SOURCE
#include "redirect.h"

#include <stddef.h>
#include <stdint.h>

#if defined(__GLIBC__) && defined(__LP64__) && (defined(__x86_64__) || defined(__aarch64__))

#include <dlfcn.h>
#include <link.h>
#include <sys/mman.h>
#include <unistd.h>

/* Before glibc 2.34 these are in libdl, which a program with the static archive need not link. */
#pragma weak dlsym
#pragma weak dladdr1

/* An object is the program or one of its shared libraries. */
typedef struct dl_phdr_info object;

struct redirection {
	uintptr_t from, to;
};

static uintptr_t page_of(uintptr_t address) { return address - address % (uintptr_t)getpagesize(); }

/* Returns the protection that the dynamic linker gave an address, or PROT_NONE if the address is outside the object. */
static int protection_of(const object *loaded, uintptr_t address) {
	int protection = PROT_NONE;
	for (int i = 0; i < loaded->dlpi_phnum; i++) {
		const Elf64_Phdr *segment = &loaded->dlpi_phdr[i];
		uintptr_t start = loaded->dlpi_addr + segment->p_vaddr;
		uintptr_t end = start + segment->p_memsz;
		if (segment->p_type == PT_GNU_RELRO && page_of(start) <= address && address < page_of(end)) return PROT_READ;
		if (segment->p_type != PT_LOAD || address < start || address >= end) continue;
		protection = PROT_READ;
		if (segment->p_flags & PF_W) protection |= PROT_WRITE;
		if (segment->p_flags & PF_X) protection |= PROT_EXEC;
	}
	return protection;
}

/* Sets a word of an object. Returns 0 if the word is outside the object, or if the system forbids the write. */
static int store(const object *loaded, uintptr_t *word, uintptr_t value) {
	int protection = protection_of(loaded, (uintptr_t)word);
	void *page = (void *)page_of((uintptr_t)word);
	if (protection == PROT_NONE || mprotect(page, getpagesize(), protection | PROT_WRITE) != 0) return 0;
	__atomic_store_n(word, value, __ATOMIC_RELEASE);
	mprotect(page, getpagesize(), protection);
	return 1;
}

/* Returns one of the symbols that have exactly this address, or NULL. */
static Elf64_Sym *symbol_at(void *address) {
	Dl_info found;
	void *symbol = NULL;
	if (dladdr1(address, &found, &symbol, RTLD_DL_SYMENT) == 0 || found.dli_saddr != address) return NULL;
	return symbol;
}

struct symbol_change {
	Elf64_Sym *symbol;
	uintptr_t address;
};

/* For dl_iterate_phdr, which stops at the object that has the symbol. */
static int change_symbol(object *loaded, size_t size, void *data) {
    (void)size;
	const struct symbol_change *change = data;
	return store(loaded, &change->symbol->st_value, change->address - loaded->dlpi_addr);
}

/* Returns the value of a tag in an object's dynamic section, or 0. */
static uintptr_t dynamic_value(const object *loaded, Elf64_Sxword tag) {
	for (int i = 0; i < loaded->dlpi_phnum; i++) {
		if (loaded->dlpi_phdr[i].p_type != PT_DYNAMIC) continue;
		const Elf64_Dyn *entry = (const Elf64_Dyn *)(loaded->dlpi_addr + loaded->dlpi_phdr[i].p_vaddr);
		for (; entry->d_tag != DT_NULL; entry++) {
			if (entry->d_tag == tag) return entry->d_un.d_val;
		}
	}
	return 0;
}

/* Redirects one table of relocations, from the index `first` on. The tags name the table's address and its size. */
static void rebind_table(const object *loaded, Elf64_Sxword address_tag, Elf64_Sxword size_tag, size_t first, const struct redirection *change) {
	uintptr_t address = dynamic_value(loaded, address_tag);
	if (address < loaded->dlpi_addr) address += loaded->dlpi_addr; /* a read-only dynamic section keeps offsets */
	const Elf64_Rela *table = (const Elf64_Rela *)address;
	size_t count = dynamic_value(loaded, size_tag) / sizeof *table;
	for (size_t i = first; i < count; i++) {
		if (ELF64_R_SYM(table[i].r_info) == STN_UNDEF || table[i].r_offset % sizeof(uintptr_t) != 0) continue;
		uintptr_t *word = (uintptr_t *)(loaded->dlpi_addr + table[i].r_offset);
		if (__atomic_load_n(word, __ATOMIC_RELAXED) == change->from) store(loaded, word, change->to);
	}
}

/* For dl_iterate_phdr, which goes through all objects. */
static int rebind_object(object *loaded, size_t size, void *change) {
    (void)size;
	size_t without_symbol = dynamic_value(loaded, DT_RELACOUNT); /* these come first, and may be millions */
	rebind_table(loaded, DT_RELA, DT_RELASZ, without_symbol, change);
	rebind_table(loaded, DT_JMPREL, DT_PLTRELSZ, 0, change);
	return 0;
}

libstardust_function libstardust_find_function(const char *name) {
	if (dlsym == NULL || dladdr1 == NULL) return NULL;
	void *address = dlsym(RTLD_DEFAULT, name);
	Elf64_Sym *symbol = symbol_at(address);
	/* No symbol is found if another copy of this library has redirected the function, as in a forked Python. */
	if (symbol == NULL) return NULL;
	/* A program that is not position-independent has a stub for each function whose address it takes. */
	if (symbol->st_shndx == SHN_UNDEF) address = dlsym(RTLD_NEXT, name);
	return (libstardust_function)address;
}

void libstardust_redirect(libstardust_function from, libstardust_function to) {
	if (from == NULL) return;
	for (;;) { /* a function can have several names, such as signal and bsd_signal */
		struct symbol_change change = {symbol_at((void *)from), (uintptr_t)to};
		if (change.symbol == NULL || !dl_iterate_phdr(change_symbol, &change)) break;
	}
	struct redirection change = {(uintptr_t)from, (uintptr_t)to};
	dl_iterate_phdr(rebind_object, &change);
}

#else

libstardust_function libstardust_find_function(const char *name) { return NULL; }

void libstardust_redirect(libstardust_function from, libstardust_function to) {}

#endif
