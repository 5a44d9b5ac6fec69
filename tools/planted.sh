#!/bin/sh
# Plants a few bugs, one at a time, and fails unless a seeded test catches each.
# "make long" plants all of them.
set -eu
cd -- "$(dirname -- "$0")/.."

plant() { # package, test and bug
	# Those words in the report also show that the name still selects a bug.
	if report=$(STARDUST_LONG=1 "${GO:-go}" test -vet=off -count=1 -timeout 15m -v "$1" -run "$2" 2>&1) &&
		printf '%s\n' "$report" | grep -q 'caught by '; then
		echo "caught: $2"
		return
	fi
	printf '%s\nFAIL: not caught: %s\n' "$report" "$2"
	exit 1
}

plant ./apitest TestTheSeriesCatchPlantedBugs/a_series_of_puts_lasts_while_its_path_exists
plant ./cmd/stardust TestTheDoorsCatchPlantedBugs/deleting_a_version_erases_it
plant ./bucketdb TestSimulationsCatchPlantedBugs/a_lost_race_counts_as_won
plant ./apitest/programs TestAMissedInvalidationIsCaught/a_changed_node
plant ./apitest/programs TestPlantedBugsOfRepeatedQueriesAreCaught/a_time_is_never_replaced
plant ./apitest/programs TestPlantedAnomaliesAreCaught/a_write_skew
plant ./apitest/programs TestPlantedAnomaliesAreCaught/a_phantom
