package main

import (
	"bytes"
	"fmt"
	"html"
	"os"
	"slices"
	"strings"
)

// The chart has no background. These colors are readable on white and on dark pages.
const textColor = "#768390"

var barColors = []string{"#3b8eda", "#d9822b", "#2fa36b", "#b56cd6", "#d9566b", "#a39a2a"}

// drawChart writes an SVG with one panel of bars for each load and shape. Each
// panel has its own scale. The floors are left out, since they would dwarf the rest.
func drawChart(path, title string, panels [][]row, columns int, format string, of figure) error {
	const line, labelWidth, barWidth, panelWidth = 16, 76, 100, 236
	bars := 0
	for i, rows := range panels {
		panels[i] = slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.Floor })
		bars = max(bars, len(panels[i]))
	}
	panelHeight := (bars + 2) * line
	var svg bytes.Buffer
	text := func(x, y int, attributes, content string) {
		fmt.Fprintf(&svg, `<text x="%d" y="%d"%s>%s</text>`+"\n", x, y, attributes, html.EscapeString(content))
	}
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12" fill="%s">`+"\n",
		max(columns, 2)*panelWidth, (len(panels)+columns-1)/columns*panelHeight+2*line, textColor)
	text(0, line, ` font-size="14" font-weight="bold"`, title)
	for i, rows := range panels {
		if len(rows) == 0 {
			continue
		}
		x, y := i%columns*panelWidth, i/columns*panelHeight+3*line
		text(x, y, ` font-weight="bold"`, strings.TrimRight(fmt.Sprintf("%s, %s, %s", rows[0].Load, rows[0].Distribution, rows[0].Shape), ", "))
		var longest float64
		for _, r := range rows {
			longest = max(longest, r.median(of))
		}
		for k, r := range rows {
			y += line
			width, label := 0, "failed"
			if r.Error == "" {
				width, label = int(barWidth*r.median(of)/longest), fmt.Sprintf(format, r.median(of))
			}
			text(x, y, "", r.System)
			fmt.Fprintf(&svg, `<rect x="%d" y="%d" width="%d" height="11" fill="%s"/>`, x+labelWidth, y-10, width, barColors[k%len(barColors)])
			text(x+labelWidth+width+4, y, "", label)
		}
	}
	svg.WriteString("</svg>\n")
	return os.WriteFile(path, svg.Bytes(), 0o644)
}
