package main

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust/internal/base/parse"
)

// useReaders gives every duration and whole number of a command, and of those below it, the
// grammar of package parse in place of pflag's, which knows no days and takes 010 for eight.
func useReaders(cmd *cobra.Command) {
	replace := func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "duration":
			usual, _ := time.ParseDuration(f.DefValue) // pflag wrote it
			f.Value = &durationFlag{Value: f.Value, long: usual >= 24*time.Hour}
			if usual == 0 {
				f.DefValue = "0" // which the help leaves out: a typed zero may mean something else than no flag
			}
		case "int", "int64":
			f.Value = integerFlag{f.Value}
		}
	}
	cmd.Flags().VisitAll(replace)
	cmd.PersistentFlags().VisitAll(replace)
	for _, below := range cmd.Commands() {
		useReaders(below)
	}
}

// integerFlag reads a whole number for the flag that it wraps.
type integerFlag struct{ pflag.Value }

func (f integerFlag) Set(text string) error {
	n, err := parse.Integer(text)
	if err != nil {
		return err
	}
	return f.Value.Set(strconv.FormatInt(n, 10))
}

// durationFlag reads a duration for the flag that it wraps.
type durationFlag struct {
	pflag.Value
	long bool // it is usually days, so 6m may have been meant as months
	text string
}

func (f *durationFlag) Set(text string) error {
	d, err := parse.Duration(text)
	if err != nil {
		return err
	}
	f.text = text
	return f.Value.Set(d.String())
}

func (f *durationFlag) reading(time.Time) string {
	if !f.long {
		return ""
	}
	return minutesReading(f.text)
}

// retention is a flag that says for how long revisions are kept.
type retention time.Duration

func (r *retention) Set(text string) error {
	if text == "" { // as from a variable that is not set
		*r = 0
		return nil
	}
	d, err := parse.Retention(text)
	if err == nil && d <= 0 {
		err = errors.New("must be longer than zero")
	}
	*r = retention(d)
	return err
}

func (r *retention) String() string {
	if *r == 0 {
		return ""
	}
	return time.Duration(*r).String()
}

func (r *retention) Type() string { return "period" }

// doubtful is a flag that takes values which could be meant otherwise, since scripts rely on them.
type doubtful interface {
	// reading says how such a value is read; it is empty for all others.
	reading(now time.Time) string
}

// sayReadings tells how the doubtful values of a command line are read.
func sayReadings(e *env, cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if value, ok := f.Value.(doubtful); ok {
			if text := value.reading(e.Now()); text != "" {
				e.Notice("--%s %s", f.Name, text)
			}
		}
	})
}

// minutesReading is the reading of a duration whose m could be months.
func minutesReading(text string) string {
	_, err := parse.Retention(text)
	_, refused := parse.Duration(text)
	if two, ok := errors.AsType[*parse.AmbiguousError](err); ok && refused == nil {
		return fmt.Sprintf("%s is read as %s, not as %s", text, two.One, two.Other)
	}
	return ""
}
