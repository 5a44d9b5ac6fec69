/* Writes new content to the file of the test. */
#include <stardust.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void must(stardust_result result) {
	stardust_error error;
	if (stardust_result_error(result, &error) != STARDUST_OK) {
		fprintf(stderr, "%s\n", error.message);
		exit(1);
	}
	stardust_result_release(result);
}

int main(void) {
	const char *settings = "plugins {objects {}}";
	stardust_document options = 0;
	stardust_db db = 0;
	must(stardust_document_parse(settings, strlen(settings), STARDUST_DUST, &options));
	must(stardust_db_open("db", options, &db));
	must(stardust_db_write_file(db, "/docs/a.txt", "final\n", 6, 0));
	must(stardust_db_close(db));
	return 0;
}
