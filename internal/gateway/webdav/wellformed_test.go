package webdav

import (
	"encoding/xml"
	"testing"
)

func TestOnlyPropertiesThatFitInAnAnswerAreSent(t *testing.T) {
	for _, test := range []struct {
		name, value string
		want        bool
	}{
		{"colour", "", true},
		{"colour", "blue &amp; green", true},
		{"colour", `<a xmlns="urn:x">1<b/></a>`, true},
		{"colour", `<n:a xmlns:n="urn:x" n:b="1"><n:c/></n:a>`, true},
		{"colour", "<!-- dark --><![CDATA[<blue>]]>", true},
		{"colour", "blue & green", false},
		{"colour", "<a>", false},
		{"colour", "</a>", false},
		{"colour", "<a></b>", false},
		{"colour", "</colour><colour>", false},
		{"colour", "</colour></prop><script/><prop><colour>", false},
		{"colour", "<n:a/>", false},
		{"colour", `<a n:b="1"/>`, false},
		{"colour", `<a xmlns:n="urn:x"/><n:b/>`, false},
		{"colour", "<?php evil ?>", false},
		{"colour", "<!DOCTYPE a>", false},
		{"colour", "\x00", false},
		{"", "", false},
		{"a b='c'", "", false},
		{"a><script", "", false},
		{"n:a", "", false},
		{"1a", "", false},
	} {
		if got := isWellFormedProperty(xml.Name{Space: "urn:y", Local: test.name}, test.value); got != test.want {
			t.Errorf("%q, %q: %v", test.name, test.value, got)
		}
	}
}

func FuzzWellFormed(f *testing.F) {
	f.Add("a", "<b>c</b>")
	f.Add("a", "</a><a>")
	f.Fuzz(func(t *testing.T, name, value string) {
		if !isWellFormedProperty(xml.Name{Local: name}, value) {
			return
		}
		// It must then parse as one element among others in a document.
		var all struct {
			Inner []struct{ XMLName xml.Name } `xml:",any"`
		}
		text := "<all><" + name + ">" + value + "</" + name + "><last/></all>"
		if err := xml.Unmarshal([]byte(text), &all); err != nil || len(all.Inner) != 2 {
			t.Errorf("%q, %q: %v, %d elements", name, value, err, len(all.Inner))
		}
	})
}
