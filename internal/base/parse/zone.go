package parse

import (
	"errors"
	"os"
	"strings"
	"time"
)

var errZone = errors.New("is not a time zone such as Europe/Berlin or CET-1CEST,M3.5.0,M10.5.0/3")

// Zone reads the value of the variable TZ: a zone's name, the path of its file, or a rule
// as POSIX defines it, which package time takes for UTC.
func Zone(text string) (*time.Location, error) {
	text = strings.TrimPrefix(text, ":")
	if zone, err := time.LoadLocation(text); err == nil {
		return zone, nil
	}
	data := ruleFile(text)
	if strings.HasPrefix(text, "/") {
		var err error
		if data, err = os.ReadFile(text); err != nil {
			return nil, errZone
		}
	}
	zone, err := time.LoadLocationFromTZData(text, data)
	if err != nil {
		return nil, errZone
	}
	if name, _ := time.Unix(0, 0).In(zone).Zone(); name == noRule {
		return nil, errZone
	}
	return zone, nil
}

// noRule is the abbreviation that package time falls back on if it cannot read a rule.
const noRule = "?"

// ruleFile returns a zone file (RFC 8536) without transitions, whose footer is a rule.
func ruleFile(rule string) []byte {
	const (
		header = "TZif2" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" +
			"\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00" + // no indicators, leap seconds or transitions
			"\x00\x00\x00\x01" + "\x00\x00\x00\x02" // one type of local time, and the bytes of its name
		block = "\x00\x00\x00\x00\x00\x00" + noRule + "\x00"
	)
	return []byte(header + block + header + block + "\n" + rule + "\n")
}
