package main

import (
	"io"
	"testing"
)

func TestDataHasEveryBarOfTheFigure(t *testing.T) {
	if err := drawFigure(io.Discard); err != nil {
		t.Error(err)
	}
}
