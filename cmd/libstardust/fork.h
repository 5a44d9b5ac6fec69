/* The list of the databases that a forked child lets go of. See fork_linux.c. */
#ifndef STARDUST_FORK_H
#define STARDUST_FORK_H

struct libstardust_listed;

#pragma GCC visibility push(hidden)

/* Adds the database at a real path, or with a final slash all beneath a directory. Without memory it returns NULL, which the others bear. */
struct libstardust_listed *libstardust_fork_list(const char *path);
/* Notes which files the open has found there, so that they are known after a rename. */
void libstardust_fork_identify(struct libstardust_listed *listed);
void libstardust_fork_unlist(struct libstardust_listed *listed);

#pragma GCC visibility pop

#endif
