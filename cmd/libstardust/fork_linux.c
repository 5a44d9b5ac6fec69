//go:build cgo

/*
 * A forked child lets go of its parent's databases.
 *
 * The problem: a lock belongs to an open file description, and lasts while any process
 * has a descriptor or a mapping of that. A socket stays connected in the same way. So
 * a child would keep its parent's locks, pins and connections beyond the parent's death.
 *
 * Invariants: a database is listed before its first descriptor is opened, and until its
 * last is closed. For a bucket's URL, the whole directory of the cache is listed, with its
 * locks and with the replicas that are only read.
 * The child's handler enters neither Go nor malloc.
 *
 * Steps, in the child, unless the list is empty:
 *
 *  1. Each descriptor of a listed file gets a new description, which has no locks. It is
 *     not closed, since it may be the program's own. SQLite's driver opens some of the
 *     library's, so only their files tell them apart.
 *  2. Sockets between holders and guests, and nameless temporary files, are known by
 *     their names. They are closed.
 *  3. The mappings of the listed files' shared memory are removed.
 */
#define _GNU_SOURCE
#include "fork.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

/* The files of a database that have locks. */
enum part { MAIN, MEMORY, PARTS };
static const char memory_suffix[] = "-shm";

struct libstardust_listed {
	struct libstardust_listed *next;
	struct stat files[PARTS]; /* zero until they are identified */
	size_t length;            /* of the main file's path */
	char path[];              /* of the shared memory */
};

static struct libstardust_listed *list;
static pthread_mutex_t list_lock = PTHREAD_MUTEX_INITIALIZER;

static void lock_list(void) { pthread_mutex_lock(&list_lock); }
static void unlock_list(void) { pthread_mutex_unlock(&list_lock); }

static int starts_with(const char *text, const char *start) { return strncmp(text, start, strlen(start)) == 0; }

static int ends_with(const char *text, const char *end) {
	size_t length = strlen(text);
	return length >= strlen(end) && strcmp(text + length - strlen(end), end) == 0;
}

/* The names are those of internal/base/spool and internal/storage/container/space.go. */
static int is_our_temporary(const char *path) {
	const char *name = strrchr(path, '/');
	return name != NULL && (starts_with(name, "/.stardust-spool-") || starts_with(name, "/.stardust-reserve-"));
}

/* Returns which part of a listed database a file is, or PARTS. */
static enum part part_of(const char *path, const struct stat *file) {
	for (struct libstardust_listed *one = list; one != NULL; one = one->next) {
		for (enum part part = MAIN; part < PARTS; part++) {
			if (one->files[part].st_ino == file->st_ino && one->files[part].st_dev == file->st_dev) return part;
		}
		if (strcmp(path, one->path) == 0) return MEMORY;
		if (strncmp(path, one->path, one->length) == 0 && path[one->length] == '\0') return MAIN;
		int is_beneath = one->path[one->length - 1] == '/' && strncmp(path, one->path, one->length) == 0;
		if (is_beneath && !is_our_temporary(path)) return ends_with(path, memory_suffix) ? MEMORY : MAIN;
	}
	return PARTS;
}

/* The names are those of internal/db/holder/socket.go. */
static int names_a_holder(const struct sockaddr_un *name) {
	if (name->sun_family != AF_UNIX) return 0;
	if (name->sun_path[0] != '\0') return memmem(name->sun_path, sizeof name->sun_path, "-guests.socket", 14) != NULL;
	const char *address = name->sun_path + sizeof "stardust-";
	return starts_with(name->sun_path + 1, "stardust-") && strspn(address, "0123456789abcdef") == 14 && address[14] == '\0';
}

static int is_our_socket(int fd) {
	struct sockaddr_un own = {0}, peer = {0};
	socklen_t own_size = sizeof own, peer_size = sizeof peer;
	getsockname(fd, (struct sockaddr *)&own, &own_size); /* a failure leaves no name */
	getpeername(fd, (struct sockaddr *)&peer, &peer_size);
	return names_a_holder(&own) || names_a_holder(&peer);
}

/* Gives a descriptor a description of its own. name is its entry in the directory /proc/self/fd. */
static void reopen(int directory, const char *name, int fd) {
	int fresh = openat(directory, name, fcntl(fd, F_GETFL) & ~O_NOFOLLOW);
	if (fresh < 0) { /* the locks matter more */
		close(fd);
		return;
	}
	lseek(fresh, lseek(fd, 0, SEEK_CUR), SEEK_SET);
	dup3(fresh, fd, O_CLOEXEC);
	close(fresh);
}

/* The inodes of the shared memory that the descriptors have led to. */
enum { MOST_MEMORIES = 4096 };
static ino_t memories[MOST_MEMORIES];
static size_t memory_count;

static int is_memory(ino_t inode) {
	for (size_t i = 0; i < memory_count; i++) {
		if (memories[i] == inode) return 1;
	}
	return 0;
}

static void drop_descriptor(int directory, const char *name) {
	static char path[PATH_MAX];
	int fd = atoi(name);
	struct stat file;
	if (name[0] == '.' || fcntl(fd, F_GETFD) != FD_CLOEXEC || fstat(fd, &file) != 0) return;
	if (S_ISSOCK(file.st_mode) && is_our_socket(fd)) close(fd);
	if (!S_ISREG(file.st_mode)) return;
	ssize_t length = readlinkat(directory, name, path, sizeof path - 1);
	path[length < 0 ? 0 : length] = '\0';
	enum part part = part_of(path, &file);
	if (part == MEMORY && !is_memory(file.st_ino) && memory_count < MOST_MEMORIES) memories[memory_count++] = file.st_ino;
	if (part != PARTS) reopen(directory, name, fd);
	else if (is_our_temporary(path)) close(fd);
}

static void drop_descriptors(void) {
	static char entries[8192] __attribute__((aligned(8)));
	int directory = open("/proc/self/fd", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory < 0) return;
	for (;;) {
		long size = syscall(SYS_getdents64, directory, entries, sizeof entries);
		if (size <= 0) break;
		for (long at = 0; at < size; at += ((struct dirent64 *)(entries + at))->d_reclen) {
			drop_descriptor(directory, entries + at + offsetof(struct dirent64, d_name));
		}
	}
	close(directory);
}

/* A line of /proc/self/maps is: start-end permissions offset device inode path. */
static void drop_mapping(char *line) {
	char *field = line;
	uintptr_t start = strtoull(field, &field, 16);
	uintptr_t end = strtoull(field + 1, &field, 16);
	for (int skipped = 0; skipped < 3 && field != NULL; skipped++) field = strchr(field + 1, ' ');
	if (field == NULL) return;
	ino_t inode = strtoull(field, &field, 10);
	if (is_memory(inode) && strstr(field, memory_suffix) != NULL) munmap((void *)start, end - start);
}

static void drop_mappings(void) {
	static char text[8192], line[PATH_MAX + 256];
	size_t length = 0;
	int maps = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
	if (maps < 0) return;
	for (;;) {
		ssize_t size = read(maps, text, sizeof text);
		if (size <= 0) break;
		for (ssize_t i = 0; i < size; i++) {
			if (text[i] == '\n') {
				line[length] = '\0';
				length = 0;
				drop_mapping(line);
			} else if (length < sizeof line - 1) {
				line[length++] = text[i];
			}
		}
	}
	close(maps);
}

static void in_child(void) {
	int error = errno;
	if (list != NULL) {
		drop_descriptors();
		drop_mappings();
		list = NULL;
	}
	unlock_list();
	errno = error;
}

static void watch_forks(void) { pthread_atfork(lock_list, unlock_list, in_child); }

struct libstardust_listed *libstardust_fork_list(const char *path) {
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, watch_forks);
	size_t length = strlen(path);
	struct libstardust_listed *listed = calloc(1, sizeof *listed + length + sizeof memory_suffix);
	if (listed == NULL) return NULL;
	listed->length = length;
	memcpy(listed->path, path, length);
	memcpy(listed->path + length, memory_suffix, sizeof memory_suffix);
	lock_list();
	listed->next = list;
	list = listed;
	unlock_list();
	return listed;
}

void libstardust_fork_identify(struct libstardust_listed *listed) {
	if (listed == NULL) return;
	struct stat files[PARTS];
	memset(files, 0, sizeof files);
	char *main_path = strndup(listed->path, listed->length);
	if (main_path != NULL) stat(main_path, &files[MAIN]); /* after a failure the path must do */
	stat(listed->path, &files[MEMORY]);
	free(main_path);
	lock_list();
	memcpy(listed->files, files, sizeof files);
	unlock_list();
}

void libstardust_fork_unlist(struct libstardust_listed *listed) {
	if (listed == NULL) return;
	lock_list();
	struct libstardust_listed **link = &list;
	while (*link != listed) link = &(*link)->next;
	*link = listed->next;
	unlock_list();
	free(listed);
}
