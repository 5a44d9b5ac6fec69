// Command suite runs tests of versitygw's suite in one process: the program's own
// command runs one of them, and starting it takes longer than most tests do.
//
// It reads lines "NAME ENDPOINT" and answers each with "NAME DURATION", and an error
// if the test failed. What the tests themselves print is on standard error. With the
// argument "list" it prints the names of all tests.
package main

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/versity/versitygw/tests/integration"
)

// together is how many tests run at a time: several only wait.
const together = 8

func main() {
	tests := integration.GetIntTests()
	if len(os.Args) == 2 && os.Args[1] == "list" {
		fmt.Println(strings.Join(slices.Sorted(maps.Keys(tests)), "\n"))
		return
	}
	answers := os.Stdout
	os.Stdout = os.Stderr // for the tests
	var running sync.WaitGroup
	free := make(chan struct{}, together)
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		name, endpoint, _ := strings.Cut(lines.Text(), " ")
		test := tests[name]
		if test == nil {
			fmt.Fprintln(answers, name, "0s there is no such test")
			continue
		}
		free <- struct{}{}
		running.Go(func() {
			defer func() { <-free }()
			began := time.Now()
			err := run(test, endpoint)
			text := ""
			if err != nil {
				text = " " + strings.Join(strings.Fields(err.Error()), " ")
			}
			fmt.Fprintf(answers, "%s %v%s\n", name, time.Since(began).Round(time.Millisecond), text)
		})
	}
	running.Wait()
	if err := lines.Err(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run runs a test. Some go on with an answer that they did not get.
func run(test integration.IntTest, endpoint string) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return test(integration.NewS3Conf(
		integration.WithAccess(os.Getenv("AWS_ACCESS_KEY_ID")), integration.WithSecret(os.Getenv("AWS_SECRET_ACCESS_KEY")),
		integration.WithRegion("us-east-1"), integration.WithEndpoint(endpoint),
	))
}
