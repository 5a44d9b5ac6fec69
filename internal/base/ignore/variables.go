package ignore

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
)

// variable matches an escaped character, which is passed over, ${NAME}, or a $NAME in capitals before a slash. Other dollar
// signs belong to names, such as $RECYCLE.BIN.
var variable = regexp.MustCompile(`\\.|\$\{[A-Za-z_]\w*\}/?|\$[A-Z_][A-Z0-9_]*/`)

// ExpandVariables replaces the variables in a line of a file of patterns with their values. It refuses one that is empty,
// since the line would then exclude something else. A leading $HOME stays, because [Top] knows it.
func ExpandVariables(line string, getenv func(name string) string) (string, error) {
	if strings.HasPrefix(line, "#") {
		return line, nil
	}
	var expanded strings.Builder
	done := 0
	for _, at := range variable.FindAllStringIndex(line, -1) {
		before, match := line[:at[0]], line[at[0]:at[1]]
		name, endsInSlash := strings.CutSuffix(match, "/")
		name = strings.Trim(name, "${}")
		isFirst := before == "" || before == "!"
		isWholeName := isFirst || strings.HasSuffix(before, "/")
		if match[0] == '\\' || match[1] != '{' && !isWholeName || name == "HOME" && isFirst && endsInSlash {
			continue
		}
		value := filepath.ToSlash(getenv(name))
		if value == "" {
			return "", fmt.Errorf(`pattern %s: the variable %s is not set, or empty; set it, or write \$ for a name with a dollar sign`, line, name)
		}
		if endsInSlash {
			value = strings.TrimSuffix(value, "/") + "/"
		}
		expanded.WriteString(line[done:at[0]] + value)
		done = at[1]
	}
	return expanded.String() + line[done:], nil
}
