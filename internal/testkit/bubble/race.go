//go:build go1.25 && race

package bubble

const hasRaceDetector = true
