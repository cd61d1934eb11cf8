package sheet

// Options controls how a table is parsed.
type Options struct {
	Format  string   // "csv", "postgres" or "mysql"; if empty, the input is CSV and must not resemble the other two
	Columns []string // column names of a dump without a header
	Wanted  []string // columns that the header must have
	Numbers []string // columns of numbers
	Dates   []string // columns of dates
	// FillDown lists the columns whose empty cells inherit the value above, like merged cells.
	FillDown []string
	Header   int // line number of the header; zero to detect it
	Last     int // line number of the last row; zero to detect it
	// Strict rejects lines that are unlikely to be data, such as a footnote below the table. It is optional because
	// files that were always imported without it may contain such rows.
	Strict bool
	// Separator is the CSV field separator. Zero means that it is detected.
	Separator rune
	// PlainQuotes treats quotation marks as literal characters.
	PlainQuotes bool
	// KeepApostrophes keeps the formula-escaping apostrophes that Guard adds, instead of removing them.
	KeepApostrophes bool
	// QuotedEmpty treats a cell written as "" as an empty string instead of a missing value.
	QuotedEmpty bool
	// Empty lists strings that represent a missing value, such as - or NULL.
	Empty []string
	// StoredResults uses cached formula results even if the workbook requests recalculation.
	StoredResults bool
	Values        *Values // parses numbers and dates; nil means the defaults
	// LeftOut, if set, is called with the reason for each skipped row.
	LeftOut func(line int, why string)
	// Note, if set, receives warnings about input that may have been misinterpreted. If Tell is set, it also receives
	// the formats that were detected unambiguously.
	Note func(text string)
	Tell bool
}

func (o *Options) setDefaults() {
	if o.Values == nil {
		o.Values = new(Values)
	}
	if o.LeftOut == nil {
		o.LeftOut = func(int, string) {}
	}
	if o.Note == nil {
		o.Note = func(string) {}
	}
}
