package sqlplan

// The functions of SQLite, by what they return. The others count as made of their arguments, as abs and sum are. Those such as
// coalesce, iif and lag are no calls in a program.
var (
	// choosing return one of their arguments.
	choosing = wordsOf("min max first_value last_value nth_value")
	// whole return whole numbers, whatever they get. strftime returns their digits.
	whole = wordsOf(`count length octet_length instr unicode unixepoch strftime json_array_length json_valid like glob
		row_number rank dense_rank ntile random`)
	// fractional return numbers with a fraction, whatever they get.
	fractional = wordsOf(`avg total median percentile percentile_cont percentile_disc percent_rank cume_dist julianday round mod pi pow power sqrt
		exp ln log log2 log10 degrees radians sin cos tan asin acos atan atan2 sinh cosh tanh asinh acosh atanh`)
	// calculating take their arguments for numbers, and return one.
	calculating = wordsOf("sum total avg abs round mod sign ceil ceiling floor trunc pow power sqrt")
	// textual return texts.
	textual = wordsOf(`date time datetime strftime timediff substr substring lower upper trim ltrim rtrim replace printf format concat concat_ws
		group_concat string_agg char hex quote typeof json_type ->`)
	// extracting return the value at a path in JSON.
	extracting = wordsOf("->> json_extract")
)

// The types to which Cast converts, and those to which a comparison converts its operands.
const (
	asIs      = 'A'
	toText    = 'B'
	toNumber  = 'C'
	toInteger = 'D'
	toReal    = 'E'
)
