package bench

import (
	"fmt"
	"math"
	"strings"
)

// What is drawn: one line for each library, on one client.
var lines = []struct{ library, driver, colour string }{
	{Redlatch, GoRedis, "#c0392b"},
	{"redsync", GoRedis, "#2471a3"},
	{"redislock", GoRedis, "#229954"},
	{"rueidislock", Rueidis, "#8e44ad"},
}

const (
	panelWidth, panelHeight = 300.0, 240.0
	top, left, gap          = 40.0, 60.0, 80.0
)

// SVG draws the pairs a second of 64 goroutines, and the idle time of the lock over the number of
// clients on logarithmic axes.
func (r *Results) SVG() string {
	var b strings.Builder
	b.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 800 350" font-family="sans-serif" font-size="12">` + "\n")
	b.WriteString(`<rect width="800" height="350" fill="white"/>` + "\n")
	r.bars(&b, "thousands of pairs a second, 64 goroutines")
	r.panel(&b, left+panelWidth+gap, "idle time of the lock, p50, ms", func(h HandOver) float64 { return h.IdleP50.Seconds() * 1e3 })
	for i, l := range lines {
		x := left + panelWidth + gap + float64(i)*80
		fmt.Fprintf(&b, `<rect x="%.0f" y="335" width="10" height="4" fill="%s"/><text x="%.0f" y="341">%s</text>`+"\n", x, l.colour, x+14, l.library)
	}
	b.WriteString("</svg>\n")
	return b.String()
}

// bars draws a bar for each contender.
func (r *Results) bars(b *strings.Builder, title string) {
	many, most := r.middling().Many, 1.0
	for _, t := range many {
		most = max(most, t.PerSecond)
	}
	fmt.Fprintf(b, `<text x="10" y="25" font-weight="bold">%s</text>`+"\n", title)
	for i, t := range many {
		y, colour := top+float64(i)*26, "#bbb" // the bare clients
		for _, l := range lines {
			if l.library == t.Contender.Library {
				colour = l.colour
			}
		}
		fmt.Fprintf(b, `<text x="155" y="%.0f" text-anchor="end">%s</text><rect x="160" y="%.0f" width="%.0f" height="16" fill="%s"/><text x="%.0f" y="%.0f">%.0f</text>`+"\n",
			y+12, t.Contender, y, 190*t.PerSecond/most, colour, 165+190*t.PerSecond/most, y+12, t.PerSecond/1e3)
	}
}

// panel draws one chart at x, its axes fit to the powers of ten and of two around the
// values.
func (r *Results) panel(b *strings.Builder, x float64, title string, value func(HandOver) float64) {
	clients := []int{2, 8, 50, 200}
	low, high := math.Inf(1), math.Inf(-1)
	for _, l := range lines {
		for _, n := range clients {
			if v := value(r.at(n, l.library, l.driver)); v > 0 {
				low, high = min(low, v), max(high, v)
			}
		}
	}
	low, high = math.Floor(math.Log10(max(min(low, 1), 1e-3))), math.Ceil(math.Log10(max(high, 1e-2)))
	px := func(n int) float64 { return x + panelWidth*math.Log(float64(n)/2)/math.Log(100) }
	py := func(v float64) float64 {
		return top + panelHeight*(high-math.Log10(max(v, 1e-3)))/(high-low)
	}

	fmt.Fprintf(b, `<text x="%.0f" y="25" font-weight="bold">%s</text>`+"\n", x, title)
	for power := low; power <= high; power++ {
		v := math.Pow(10, power)
		fmt.Fprintf(b, `<line x1="%.0f" y1="%.1f" x2="%.0f" y2="%.1[2]f" stroke="#ddd"/>`, x, py(v), x+panelWidth)
		fmt.Fprintf(b, `<text x="%.0f" y="%.1f" text-anchor="end">%g</text>`+"\n", x-6, py(v)+4, v)
	}
	for _, n := range clients {
		fmt.Fprintf(b, `<text x="%.1f" y="%.0f" text-anchor="middle">%d</text>`+"\n", px(n), top+panelHeight+18, n)
	}
	fmt.Fprintf(b, `<text x="%.0f" y="%.0f" text-anchor="middle">clients</text>`+"\n", x+panelWidth/2, top+panelHeight+34)
	for _, l := range lines {
		var points []string
		for _, n := range clients {
			if v := value(r.at(n, l.library, l.driver)); v > 0 { // else nobody waited
				points = append(points, fmt.Sprintf("%.1f,%.1f", px(n), py(v)))
			}
		}
		fmt.Fprintf(b, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2.5"/>`+"\n", strings.Join(points, " "), l.colour)
	}
}
