package ignore

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// An exclusion must exclude the file whose name it spells, whatever that name looks like.
func FuzzAsSpelled(f *testing.F) {
	for _, name := range []string{"Scans [raw]", "what?", `a\b`, "#notes#", "!urgent", "ends with a space ", "[", `\`, "!", " "} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/*\x00\r\n") || !utf8.ValidString(name) {
			t.Skip("not the name of a file that an exclusion can spell")
		}
		rules := new(Rules)
		for _, line := range AsSpelled(name, func(path string) bool { return path == name }) {
			if err := rules.Add(line); err != nil {
				t.Fatal(err)
			}
		}
		if !rules.Match(name, false) || rules.Match(name+"x", false) {
			t.Errorf("%q became %s", name, rules)
		}
	})
}

func TestALineIsRefusedOnlyIfItIsInDoubt(t *testing.T) {
	for line, want := range map[string]string{
		"*.o": "", "# a comment": "", "  # indented comment": "", `C\# code`: "", "C#": "", `a\\b`: "", `\ a`: "", "-x": "", "it's": "",
		"Take #2": "", "{1234-abcd}": "", `\{a,b}`: "", "*.{key,pem}": "braces", ".ssh #keys": "line of its own",
		"  .ssh": "white space", ".ssh\t": "white space", ".ssh # keys": "line of its own", `"My Keys"`: "quotes",
		"- .ssh": "rsync", "+ .ssh": "rsync", `home\keys`: "backslash", "Schl\xfcssel": "UTF-8",
	} {
		err := CheckLine(line, false)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q gave %v, want %q", line, err, want)
		}
	}
}
