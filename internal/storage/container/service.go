package container

import (
	"bytes"
	"os"
)

// ServiceRecordSuffix is added to the resolved path of a database for the small file in which "stardust replicate" keeps
// this machine's part in a handover. That file has a token, a space, and a state.
const ServiceRecordSuffix = "-service"

// StateReplaced is the state of a machine that has given the database to another.
const StateReplaced = "replaced"

// RecordOfReplacement returns the path of the service record if it says that another machine has the database now, or else "".
func (c *Container) RecordOfReplacement() (record string) {
	record = c.path + ServiceRecordSuffix
	if text, _ := os.ReadFile(record); bytes.HasSuffix(bytes.TrimSpace(text), []byte(" "+StateReplaced)) { // most files have no record
		return record
	}
	return ""
}
