/* Runs the programs beside it that the arguments name, after a directory for their
 * databases: tests DIRECTORY examples threads=300 */
#include "common.h"

int main(int argc, char **argv) {
	static const struct {
		const char *name;
		void (*run)(const char *dir, const char *argument);
	} programs[] = {
	    {"examples", examples}, {"badinput", badinput}, {"features", features}, {"paths", paths}, {"signals", signals},
	    {"disk", disk}, {"threads", threads}, {"garbage", garbage}, {"faulty", faulty}, {"batches", batches},
	    {"service", service}, {"find", find},
	};
	const size_t count = sizeof programs / sizeof *programs;
	int i;
	for (i = 2; i < argc; i++) {
		size_t length = strcspn(argv[i], "="), p = 0;
		while (p < count && (strlen(programs[p].name) != length || strncmp(programs[p].name, argv[i], length) != 0)) p++;
		EXPECT(p < count);
		programs[p].run(argv[1], argv[i] + length + (argv[i][length] == '='));
	}
	return 0;
}
