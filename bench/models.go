package main

import (
	"fmt"
	"slices"
)

const modelsHeading = "ms (requests, round trips, MB) for 249 MB"

// models compares saving and loading a large file, and an epoch over small ones, with obstore and DVC on lines like those to S3.
func models(b *bench) error {
	return withDistantBucket(b, "models.py", func(r *datasetsRun) error {
		tools, both := []string{"Stardust", "obstore", "DVC"}, []datasetJob{{"save", "save", ""}, {"load", "load", ""}}
		b.figures.begin(append([]string{modelsHeading}, tools...)...)
		for _, c := range []struct {
			input, title string
			rate         float64
			warming      string
			jobs         []datasetJob
		}{
			{"weights", "1 Gbit/s, weights", gigabitRate, "load", append(slices.Clone(both),
				datasetJob{"load again", "load", "reader"}, datasetJob{"save with a tenth changed", "tenth", "writer"})},
			{"random", "1 Gbit/s, random bytes", gigabitRate, "", slices.Clone(both)},
			{"weights-fast", "no limit, weights", 0, "", slices.Clone(both)},
			{"samples", "no limit, 2,000 samples", 0, "", []datasetJob{{"a shuffled epoch", "epoch", ""}}},
		} {
			for i := range c.jobs {
				c.jobs[i].title = c.title + ": " + c.jobs[i].title
			}
			r.input = c.input
			r.bucket.line.Store(newLine(c.rate))
			if err := r.measureAll(tools, c.warming, c.jobs); err != nil {
				return err
			}
		}
		return nil
	})
}

// manyFiles compares the first read of one small file among many with icechunk and DVC.
func manyFiles(b *bench) error {
	return withDistantBucket(b, "many_files.py", func(r *datasetsRun) error {
		tools := []string{"Stardust", "icechunk", "DVC"}
		b.figures.begin(append([]string{"ms (requests, round trips, MB) for one read"}, tools...)...)
		for _, files := range []int{max(b.files/10, 1), b.files} {
			r.input = fmt.Sprint(files)
			jobs := []datasetJob{{r.input + " files: a new machine", "sample", ""}, {r.input + " files: a further worker", "sample", "reader"}}
			if err := r.measureAll(tools, "sample", jobs); err != nil {
				return err
			}
		}
		return nil
	})
}
