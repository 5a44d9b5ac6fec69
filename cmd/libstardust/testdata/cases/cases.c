/* Answers the steps of cases_test.go. */
#include "../common.h"

/* Prints the status of a failure and returns 1, or returns 0. It ends the result. */
static int failed(stardust_result result) {
	stardust_status status = status_of(result);
	if (status != STARDUST_OK) puts(stardust_status_name(status));
	return status != STARDUST_OK;
}

/* Prints the status of a failure, or has a function print the result's JSON. */
static void answer(stardust_result result, void (*print)(const char *json)) {
	stardust_document document = stardust_result_take_document(result);
	const char *json = "null";
	if (!failed(result)) {
		if (document != 0) OK(stardust_document_text(document, STARDUST_JSON, &json, NULL));
		print(json);
	}
	if (document != 0) stardust_document_release(document);
}

static void whole(const char *json) { puts(json); }

static void files_of_report(const char *json) { printf("%d\n", atoi(strstr(json, "\"files\":") + strlen("\"files\":"))); }

static void revisions_of_tags(const char *json) {
	const char *comma = "";
	char name[64];
	int revision;
	printf("{");
	for (; (json = strchr(json, '{')) != NULL; json++, comma = ",") {
		EXPECT(sscanf(json, "{\"name\":\"%63[^\"]\",\"revision\":%d", name, &revision) == 2);
		printf("%s\"%s\":%d", comma, name, revision);
	}
	puts("}");
}

/* Prints a node's attributes, or exports it to a directory, now or at a named revision. */
static void read_node(stardust_db db, const char *path, const char *name, const char *to) {
	stardust_snapshot past = 0;
	int64_t revision = 0, entity = 0;
	if (*name == '\0') {
		stardust_node node;
		if (failed(stardust_stat(db, path, 0, &node))) return;
		if (to == NULL) answer(stardust_db_attributes(db, node.entity), whole);
		else answer(stardust_db_export(db, node.entity, to, 0, NULL), files_of_report);
		return;
	}
	if (failed(stardust_db_find_revision(db, name, &revision)) || failed(stardust_db_as_of(db, revision, &past))) return;
	if (!failed(stardust_snapshot_resolve(past, path, &entity))) {
		if (to == NULL) answer(stardust_snapshot_attributes(past, entity), whole);
		else answer(stardust_snapshot_export(past, entity, to, 0, NULL), files_of_report);
	}
	stardust_snapshot_release(past);
}

static void patch(stardust_db db, const char *path, const char *json, const char *expected) {
	stardust_document document = 0;
	stardust_node node;
	if (failed(stardust_document_parse(json, strlen(json), STARDUST_JSON, &document))) return;
	if (!failed(stardust_stat(db, path, 0, &node))) answer(stardust_db_patch(db, node.entity, document, atoi(expected)), whole);
	stardust_document_release(document);
}

/* Prints the attributes of a search's matches, as one array. */
static void print_matches(stardust_db db, const char *path, const char *filter, const char *options) {
	stardust_search search = 0;
	const char *page, *end, *comma = "";
	int last = 0;
	if (failed(stardust_find(db, path, filter, options, &search))) return;
	printf("[");
	while (!last) {
		OK(stardust_search_next(search, &page, &last));
		for (; (page = strstr(page, "\"attributes\":")) != NULL; page = end, comma = ",") {
			page += strlen("\"attributes\":");
			end = strstr(page, ",\"cursor\":");
			printf("%s%.*s", comma, (int)(end - page), page);
		}
	}
	puts("]");
	EXPECT(stardust_search_release(search) == STARDUST_OK);
}

static void tag(stardust_db db, const char *name, const char *revision) {
	int64_t number = 0;
	if (!failed(stardust_db_find_revision(db, revision, &number))) answer(stardust_db_set_tag(db, name, number), whole);
}

int main(int argc, char **argv) {
	stardust_db db;
	FILE *steps;
	char *line = NULL;
	size_t room = 0;
	EXPECT(argc == 3);
	db = open_objects(argv[1]);
	steps = fopen(argv[2], "r");
	EXPECT(steps != NULL);
	while (getline(&line, &room, steps) > 0) {
		char *rest = line;
		const char *op = strsep(&rest, "\t");
		const char *a = strsep(&rest, "\t");
		const char *b = strsep(&rest, "\t");
		const char *c = strsep(&rest, "\n");
		if (strcmp(op, "attributes") == 0) read_node(db, a, b, NULL);
		if (strcmp(op, "export") == 0) read_node(db, a, c, b);
		if (strcmp(op, "patch") == 0) patch(db, a, b, c);
		if (strcmp(op, "find") == 0) print_matches(db, a, b, c);
		if (strcmp(op, "tag") == 0) tag(db, a, b);
		if (strcmp(op, "untag") == 0) answer(stardust_db_remove_tag(db, a), whole);
		if (strcmp(op, "tags") == 0) answer(stardust_db_tags(db), revisions_of_tags);
		if (strcmp(op, "import") == 0) answer(stardust_db_import_path(db, a, b, 0, NULL), files_of_report);
	}
	free(line);
	fclose(steps);
	OK(stardust_db_close(db));
	EXPECT(stardust_live_handles() == 0);
	return 0;
}
