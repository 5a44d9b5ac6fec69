package main

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// useOwnParsers gives every duration and whole number of a command, and of those below it, the
// grammar of package parse in place of pflag's, which knows no days and takes 010 for eight.
func useOwnParsers(cmd *cobra.Command) {
	replace := func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "duration":
			f.Value = &durationFlag{Value: f.Value, isAge: f.Annotations[cli.AgeAnnotation] != nil}
			if f.DefValue == "0s" {
				f.DefValue = "0" // the help omits this default: a typed zero may differ from no flag
			}
		case "int", "int64":
			f.Value = integerFlag{f.Value}
		}
	}
	cmd.Flags().VisitAll(replace)
	cmd.PersistentFlags().VisitAll(replace)
	for _, below := range cmd.Commands() {
		useOwnParsers(below)
	}
}

// showSwitchesPlainly keeps the help of all commands from showing "[=true|false]" after every switch. pflag adds that
// to a value with the method IsBoolFlag, so the method is hidden just before the help is written, when cobra has added its
// own switches too.
func showSwitchesPlainly(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = struct{ pflag.Value }{f.Value}
			}
		})
		return usage(cmd)
	})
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
	isAge bool // 6m may have been meant as months
}

func (f *durationFlag) Set(text string) error {
	d, err := parse.Duration(text)
	if err != nil {
		return err
	}
	if _, err := parse.Retention(text); f.isAge && errors.As(err, new(*parse.AmbiguousError)) {
		return err
	}
	return f.Value.Set(d.String())
}
