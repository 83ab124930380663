// Figure draws docs/benchmarks.png from data.json, which the benchmarks write. Run it in tests/bench:
//
//	go run ./figure
//
// It is a separate program to keep the plotting library and its fonts out of the processes that are measured.
package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"image/color"
	"io"
	"log"
	"os"
	"slices"

	xfont "golang.org/x/image/font"
	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgimg"
)

//go:embed data.json
var encodedData []byte

// measurements are indexed by experiment, contender and metric.
type measurements map[string]map[string]map[string]float64

// libraries are the bars of each panel, from the top.
var libraries = []struct{ label, contender string }{
	{"redlatch", "redlatch on go-redis"},
	{"redsync", "redsync on go-redis"},
	{"redislock", "redislock on go-redis"},
	{"rueidislock", "rueidislock"},
}

// A panel is a bar chart of one metric.
type panel struct {
	title, subtitle    string
	experiment, metric string
	format             string                // of the label beside each bar
	convert            func(float64) float64 // turns the metric into the time that is shown
}

func unchanged(value float64) float64        { return value }
func microsToMillis(micros float64) float64  { return micros / 1000 }
func rateToMicros(perSecond float64) float64 { return 1e6 / perSecond }

// A group is a grid of panels under a heading.
type group struct {
	heading, note string
	panels        []panel
}

var groups = []group{
	{"Free locks", "Mutexes on one server. Shorter is always better. Each panel has its own scale.", []panel{
		{"One caller, loopback", "time to lock and release", "one caller", "p50 µs", "%.0f µs", unchanged},
		{"One caller, Redis 2 ms away", "time to lock and release", "one caller, 2 ms", "p50 µs", "%.1f ms", microsToMillis},
		{"64 callers, loopback", "time per lock (1 ÷ throughput)", "64 callers", "pairs/s", "%.0f µs", rateToMicros},
	}},
	{"Busy locks", "Each library has its usual TTL: redlatch and redislock 30 s, redsync 8 s, rueidislock 5 s.", []panel{
		{"20 requests a second, 2 ms away", "p99 wait; 8 processes, holds of 10 ms",
			"20 requests/s", "p99 wait ms", "%.0f ms", unchanged},
		{"Holder partitioned", "time with two holders", "Holder partitioned", "two holders s", "%.2f s", unchanged},
		{"Server restarts empty", "time with two holders", "Server restarts empty", "two holders s", "%.2f s", unchanged},
	}},
}

// The layout is in points. GitHub shows a README about 830 pixels wide, so a point becomes about a pixel.
const (
	columns       = 3
	figureWidth   = 800
	margin        = 16
	headingHeight = 36
	panelHeight   = 120
	titleHeight   = 36
	panelGap      = 14
	barThickness  = 13
	dotsPerInch   = 144 // two per point, for dense screens
)

var (
	ink       = color.RGBA{0x1f, 0x23, 0x28, 0xff}
	faintInk  = color.RGBA{0x59, 0x63, 0x6e, 0xff}
	ourColor  = color.RGBA{0x09, 0x69, 0xda, 0xff}
	peerColor = color.RGBA{0xa8, 0xb1, 0xbb, 0xff}
)

func main() {
	output := flag.String("o", "../../docs/benchmarks.png", "the PNG `file` to write")
	flag.Parse()

	var image bytes.Buffer
	if err := drawFigure(&image); err != nil {
		log.Fatal(err)
	}
	if err := os.WriteFile(*output, image.Bytes(), 0o644); err != nil {
		log.Fatal(err)
	}
}

// drawFigure writes a PNG. Its background is opaque, so that it is as legible on a dark page as on a light one.
func drawFigure(w io.Writer) error {
	var data measurements
	if err := json.Unmarshal(encodedData, &data); err != nil {
		return err
	}

	height := vg.Length(margin)
	for _, g := range groups {
		height += headingHeight + vg.Length(len(g.panels)/columns)*panelHeight
	}
	image := vgimg.NewWith(
		vgimg.UseWH(figureWidth, height), vgimg.UseDPI(dotsPerInch), vgimg.UseBackgroundColor(color.White))

	const panelWidth = (figureWidth - 2*margin) / columns
	top := height - margin // y increases upward
	for _, g := range groups {
		drawHeading(draw.New(image), g, top)
		top -= headingHeight

		for row := range slices.Chunk(g.panels, columns) {
			for i, p := range row {
				left := vg.Length(margin + i*panelWidth)
				area := draw.Canvas{Canvas: image, Rectangle: vg.Rectangle{
					Min: vg.Point{X: left, Y: top - panelHeight + panelGap},
					Max: vg.Point{X: left + panelWidth - panelGap, Y: top},
				}}
				if err := drawPanel(area, p, data); err != nil {
					return fmt.Errorf("panel %q: %w", p.title, err)
				}
			}
			top -= panelHeight
		}
	}

	_, err := vgimg.PngCanvas{Canvas: image}.WriteTo(w)
	return err
}

func drawHeading(c draw.Canvas, g group, top vg.Length) {
	const noteIndent, noteDrop, ruleDrop = 110, 5, 25
	c.FillText(bold(textStyle(18, ink)), vg.Point{X: margin, Y: top}, g.heading)
	c.FillText(textStyle(13, faintInk), vg.Point{X: margin + noteIndent, Y: top - noteDrop}, g.note)
	c.StrokeLine2(draw.LineStyle{Color: peerColor, Width: 1}, margin, top-ruleDrop, figureWidth-margin, top-ruleDrop)
}

func drawPanel(c draw.Canvas, p panel, data measurements) error {
	c.FillText(bold(textStyle(14, ink)), vg.Point{X: c.Min.X, Y: c.Max.Y}, p.title)
	c.FillText(textStyle(13, faintInk), vg.Point{X: c.Min.X, Y: c.Max.Y - titleHeight/2 + 2}, p.subtitle)

	chart := plot.New()
	var names []string
	for i, library := range slices.Backward(libraries) {
		measured, ok := data[p.experiment][library.contender][p.metric]
		if !ok {
			return fmt.Errorf("there is no measurement for %s; run its section again", library.label)
		}

		value := p.convert(measured)
		label, fill := fmt.Sprintf(p.format, value), peerColor
		if value == 0 {
			label = "0"
		}
		if i == 0 {
			fill = ourColor
		}
		if err := addBar(chart, float64(len(names)), value, label, fill); err != nil {
			return err
		}
		names = append(names, library.label)
	}

	const roomForLabels = 1.55
	chart.X.Min, chart.X.Max = 0, chart.X.Max*roomForLabels
	if chart.X.Max == 0 {
		chart.X.Max = 1
	}
	chart.HideX()
	chart.NominalY(names...)
	chart.Y.Tick.Label.Font, chart.Y.Tick.Label.Color = sans(13), ink
	chart.Draw(draw.Crop(c, 0, 0, 0, -titleHeight))
	return nil
}

// addBar adds a horizontal bar, with a label at its end.
func addBar(chart *plot.Plot, position, value float64, label string, fill color.Color) error {
	bar, barErr := plotter.NewBarChart(plotter.Values{value}, barThickness)
	labels, labelErr := plotter.NewLabels(
		plotter.XYLabels{XYs: plotter.XYs{{X: value, Y: position}}, Labels: []string{label}})
	if err := errors.Join(barErr, labelErr); err != nil {
		return err
	}

	bar.Horizontal, bar.XMin = true, position
	bar.Color, bar.LineStyle.Color = fill, fill
	labels.Offset = vg.Point{X: 5, Y: 2}
	labels.TextStyle[0] = textStyle(13, ink)
	labels.TextStyle[0].YAlign = text.YCenter
	chart.Add(bar, labels)
	return nil
}

func sans(size vg.Length) font.Font {
	return font.Font{Typeface: "Liberation", Variant: "Sans", Size: size}
}

func textStyle(size vg.Length, c color.Color) text.Style {
	return text.Style{Font: sans(size), Color: c, YAlign: text.YTop, Handler: plot.DefaultTextHandler}
}

func bold(style text.Style) text.Style {
	style.Font.Weight = xfont.WeightBold
	return style
}
