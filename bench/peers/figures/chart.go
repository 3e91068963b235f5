package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

const chartTitle = "Perdure's messages a second, divided by those of the other system"

// chartStyle gives the chart a background of its own. So it is readable even if the page's theme is not the system's.
const chartStyle = `<style>
text { font: 13px system-ui, sans-serif; fill: #1f2328 } .head { font-weight: 600 }
.paper { fill: #ffffff } .won { fill: #0969da } .lost { fill: #bc4c00 } line { stroke: #818b98 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .paper { fill: #0d1117 } .won { fill: #4493f8 } .lost { fill: #f0883e }
}
</style>`

// The layout, in pixels.
const (
	chartWidth, margin  = 800, 16
	barsLeft, barsRight = 350, 730
	rowHeight           = 20
)

// scale returns the function that places a ratio. It is logarithmic, so half the rate has as long a bar as twice the rate.
func (r *results) scale() func(ratio float64) float64 {
	low, high := 0.5, 2.0
	for _, l := range atFullSpeed(allLoads()) {
		if w := r.find(l, rate); w != nil {
			low, high = min(low, w.ratio()), max(high, w.ratio())
		}
	}
	return func(ratio float64) float64 {
		return barsLeft + (barsRight-barsLeft)*math.Log(ratio/low)/math.Log(high/low)
	}
}

// chart draws every load that runs at full speed, whoever wins it.
func (r *results) chart() string {
	var b strings.Builder
	y := margin + 12
	text := func(class string, x float64, s string) {
		fmt.Fprintf(&b, `<text class="%s" x="%.0f" y="%d">%s</text>`+"\n", class, x, y, html.EscapeString(s))
	}
	place := r.scale()
	equal := place(1)
	text("head", margin, chartTitle)
	y += rowHeight
	text("", margin, "Left of the line, Perdure is slower. The scale is logarithmic. ≈ marks a difference that may be chance.")
	for _, t := range tables {
		if !r.has(t) {
			continue
		}
		y += rowHeight * 3 / 2
		text("head", margin, t.title)
		top := y
		for _, l := range atFullSpeed(t.loads) {
			y += rowHeight
			text("", margin, l.label+", "+l.durability)
			w := r.find(l, rate)
			if w == nil {
				text("", equal+6, missing)
				continue
			}
			class, end := "won", place(w.ratio())
			if w.lost() {
				class = "lost"
			}
			fmt.Fprintf(&b, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="14"/>`+"\n", class, min(equal, end), y-12, math.Abs(end-equal))
			text("", max(equal, end)+6, w.factor())
		}
		fmt.Fprintf(&b, `<line x1="%.1f" y1="%d" x2="%.1f" y2="%d"/>`+"\n", equal, top+4, equal, y+6)
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" role="img" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d">
<title>%s</title>
%s
<rect class="paper" width="100%%" height="100%%" rx="6"/>
%s</svg>
`, chartWidth, y+margin, chartTitle, chartStyle, b.String())
}
