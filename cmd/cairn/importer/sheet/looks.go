package sheet

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// layout records formatting that a spreadsheet displays but the cell values do not contain.
type layout struct {
	merged  []string // merged ranges such as B2:B4, which the file lists after all rows
	hidden  int      // number of hidden rows
	percent string   // the first cell that shows its number as a percentage
	days    int      // the first line with a time whose whole days are not shown
}

// maxRanges limits the merged ranges listed in a warning.
const maxRanges = 10

var rowsOfRange = regexp.MustCompile(`^[A-Z]+(\d+):[A-Z]+(\d+)$`)

// note warns about formatting that affects the meaning of the rows below the header.
func (l *layout) note(header int, say func(text string)) {
	var several []string
	for _, cells := range l.merged {
		rows := rowsOfRange.FindStringSubmatch(cells)
		if rows == nil || rows[1] == rows[2] {
			continue
		}
		if last, err := strconv.Atoi(rows[2]); err == nil && last > header+1 {
			several = append(several, cells)
		}
	}
	if len(several) > 0 {
		text := strings.Join(several[:min(len(several), maxRanges)], ", ")
		if len(several) > maxRanges {
			text += ", …"
		}
		say(fmt.Sprintf("merged cells have a value only in their first row: %s. --fill-down copies it to the other rows", text))
	}
	if l.percent != "" {
		say(fmt.Sprintf("percentages are read as fractions, such as 0.19 for 19%%: the first one is in cell %s", l.percent))
	}
	if l.days > 0 {
		say(fmt.Sprintf("line %d: a time of 24 hours or more is read as the sheet shows it, without its whole days. To keep them, give the cell the format [h]:mm", l.days))
	}
	if l.hidden > 0 {
		say(fmt.Sprintf("hidden rows were also read: %d", l.hidden))
	}
}
