/* Looks for the functions that its arguments name in the DLL, and runs two of the C library's tests. */
#include "common.h"

#include <windows.h>

static DWORD WINAPI ask_and_end(void *unused) {
	(void)unused;
	EXPECT(stardust_cancel_of_thread() != 0);
	return 0;
}

int main(int argc, char **argv) {
	uint64_t handles;
	for (int i = 1; i < argc; i++) {
		puts(argv[i]);
		EXPECT(GetProcAddress(GetModuleHandleA("stardust.dll"), argv[i]) != NULL);
	}
	examples(".", "");
	paths(".", "");

	/* A thread's cancel handle ends with it. */
	handles = stardust_live_handles();
	WaitForSingleObject(CreateThread(NULL, 0, ask_and_end, NULL, 0, NULL), INFINITE);
	while (stardust_live_handles() != handles) Sleep(1);
	return 0;
}
