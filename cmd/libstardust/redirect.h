/* Calls of a shared function, sent to another function: see redirect.c. */
#ifndef STARDUST_REDIRECT_H
#define STARDUST_REDIRECT_H

/* Stands for the type of any function. */
typedef void (*libstardust_function)(void);

/* Returns the function that the process's calls of a name reach, or NULL if they cannot be redirected. */
__attribute__((visibility("hidden"))) libstardust_function libstardust_find_function(const char *name);

/* Makes the process call `to` in place of `from`, as far as the system allows. Does nothing if `from` is NULL.
 * Only a constructor may call this, since the dynamic linker then loads nothing else. */
__attribute__((visibility("hidden"))) void libstardust_redirect(libstardust_function from, libstardust_function to);

#endif
