/* Installs one handler before it loads the library, and one after. Prints for each whether it has got SA_ONSTACK. */
#include <dlfcn.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>

static void handler(int number) { (void)number; }

static int has_flag(int number) {
	struct sigaction action;
	sigaction(number, NULL, &action);
	return (action.sa_flags & SA_ONSTACK) != 0;
}

int main(int count, char **arguments) {
	uint32_t (*call)(void);
	signal(SIGUSR1, handler);
	void *library = dlopen(arguments[count - 1], RTLD_NOW);
	if (library == NULL) return 1;
	signal(SIGUSR2, handler);
	*(void **)&call = dlsym(library, "stardust_abi_version");
	call();
	printf("%d %d", has_flag(SIGUSR1), has_flag(SIGUSR2));
	return 0;
}
