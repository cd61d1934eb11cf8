package drill

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
)

//go:embed report.html
var reportPage string

// The chart's area within a picture of 960 by 340.
const (
	chartLeft, chartWidth = 56.0, 890.0
	chartTop, chartHeight = 40.0, 270.0
	// columns is the maximum number of bars.
	columns = 178
	// shortest is the delay at the bottom, in seconds.
	shortest = 0.0001
)

// chart is the delays over time, on a logarithmic scale.
type chart struct {
	Left, Right, Top, Bottom float64
	Bars                     []bar
	Delays, Times, Leaders   []label
	Standstills              []bar

	seconds, decades float64
}

// bar shows the longest delay in its interval.
type bar struct {
	X, Width, Y, Height float64
	Title               string
}

// label is a line across the chart.
type label struct {
	At     float64
	Text   string  // "" = it is too close to the next one
	TextAt float64 // where a leader's name begins
	Title  string
}

// WriteHTML writes a self-contained HTML report.
func (r *Result) WriteHTML(w io.Writer) error {
	page, err := template.New("report").Funcs(template.FuncMap{"clock": Clock, "duration": Duration}).Parse(reportPage)
	if err != nil {
		return err
	}
	return page.Execute(w, struct {
		*Result
		Chart *chart
	}{r, r.chart()})
}

func (r *Result) chart() *chart {
	c := &chart{Left: chartLeft, Right: chartLeft + chartWidth, Top: chartTop, Bottom: chartTop + chartHeight, seconds: max(r.Seconds, 1)}
	c.decades = math.Ceil(math.Log10(max(r.LongestDelay, 1) / shortest))
	for decade := 1.0; decade <= c.decades; decade++ {
		delay := shortest * math.Pow(10, decade)
		text := fmt.Sprintf("%.0f s", delay)
		if delay < 0.5 {
			text = fmt.Sprintf("%.0f ms", delay*1000)
		}
		c.Delays = append(c.Delays, label{At: c.y(delay), Text: text})
	}
	for at, step := 0.0, timeStep(c.seconds); at <= c.seconds; at += step {
		c.Times = append(c.Times, label{At: c.x(at), Text: Clock(at)})
	}
	c.addBars(r.delays)
	for _, s := range r.Standstills {
		c.Standstills = append(c.Standstills, c.bar(s.At, s.Seconds, s.Seconds))
	}
	c.addLeaders(r.Leaders)
	return c
}

// addLeaders marks each leader change. If two names would overlap, the later one is shown, because a reader attributes
// everything to the right of a name to that node.
func (c *chart) addLeaders(leaders []Leader) {
	c.Leaders = make([]label, len(leaders))
	next := c.Right // where the following name begins
	for i, l := range slices.Backward(leaders) {
		line := label{At: c.x(l.At), Title: l.Node + " leads from " + Clock(l.At)}
		width := 7 * float64(len(l.Node)+1)
		if line.At+width <= next || i == len(leaders)-1 {
			next = min(line.At, next-width)
			line.Text, line.TextAt = l.Node, next
		}
		c.Leaders[i] = line
	}
}

// addBars adds a bar for the longest delay in each column, excluding stalls.
func (c *chart) addBars(delays []Span) {
	width := max(c.seconds/columns, 2*steadyPause.Seconds())
	longest := make([]float64, int(c.seconds/width)+1)
	for _, d := range delays {
		if i := int(d.At / width); i < len(longest) && d.Seconds < standstill.Seconds() {
			longest[i] = max(longest[i], d.Seconds)
		}
	}
	for i, delay := range longest {
		if delay > 0 {
			c.Bars = append(c.Bars, c.bar(float64(i)*width, 0.8*width, delay))
		}
	}
}

func (c *chart) bar(at, length, delay float64) bar {
	return bar{
		X:      c.x(at),
		Width:  max(1, c.x(at+length)-c.x(at)),
		Y:      c.y(delay),
		Height: c.Bottom - c.y(delay),
		Title:  Clock(at) + ": " + Duration(delay),
	}
}

func (c *chart) x(at float64) float64 { return c.Left + chartWidth*min(at/c.seconds, 1) }

func (c *chart) y(delay float64) float64 {
	return c.Bottom - chartHeight*math.Log10(max(delay, shortest)/shortest)/c.decades
}

// timeStep returns the seconds between two marks, so that there are at most ten.
func timeStep(length float64) float64 {
	for _, step := range []float64{1, 5, 10, 30, 60, 120, 300, 600} {
		if length <= 10*step {
			return step
		}
	}
	return 1800
}
