package main

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"math"
	"os"
)

// figureData has the numbers from which ./figure draws, by experiment and then by contender.
type figureData map[string]map[string]sample

// libraries are the contenders that the fault comparison and the figure show.
var libraries = []string{redlatchGoRedis, redsyncGoRedis, redislockGoRedis, rueidislockName}

// keep records one number for the figure, rounded to three decimal places.
func (d figureData) keep(experiment, library string, m metric, value float64) {
	if d[experiment] == nil {
		d[experiment] = make(map[string]sample)
	}
	if d[experiment][library] == nil {
		d[experiment][library] = make(sample)
	}
	d[experiment][library][m] = math.Round(value*1000) / 1000
}

// keepMedians records the medians of libraries for the figure, and ignores other contenders.
func (b *bench) keepMedians(experiment string, r results) {
	for _, library := range libraries {
		if len(r[library]) == 0 {
			continue // it was not measured, or every turn failed
		}
		for m := range r[library][0] {
			value, _ := r.median(library, m)
			b.figureData.keep(experiment, library, m, value)
		}
	}
}

// mergeInto replaces d's experiments in a file, and leaves the others as they are.
func (d figureData) mergeInto(path string) error {
	merged, err := readFigureData(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	maps.Copy(merged, d)

	encoded, err := json.MarshalIndent(merged, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(encoded, '\n'), 0o644)
}

func readFigureData(path string) (figureData, error) {
	d := make(figureData)
	encoded, err := os.ReadFile(path)
	if err != nil {
		return d, err
	}
	return d, json.Unmarshal(encoded, &d)
}
