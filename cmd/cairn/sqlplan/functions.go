package sqlplan

// These sets classify SQLite's functions by result. The results of other functions derive from their arguments, as those of abs
// and sum do. Functions such as coalesce, iif and lag do not appear as calls in the bytecode.
var (
	// choosing functions return one of their arguments.
	choosing = wordsOf("min max first_value last_value nth_value")
	// whole functions always return integers. strftime returns them as text.
	whole = wordsOf(`count length octet_length instr unicode unixepoch strftime json_array_length json_valid like glob
		row_number rank dense_rank ntile random`)
	// fractional functions always return floating-point numbers.
	fractional = wordsOf(`avg total median percentile percentile_cont percentile_disc percent_rank cume_dist julianday round mod pi pow power sqrt
		exp ln log log2 log10 degrees radians sin cos tan asin acos atan atan2 sinh cosh tanh asinh acosh atanh`)
	// calculating functions coerce their arguments to numbers.
	calculating = wordsOf("sum total avg abs round mod sign ceil ceiling floor trunc pow power sqrt")
	// textual functions return strings.
	textual = wordsOf(`date time datetime strftime timediff substr substring lower upper trim ltrim rtrim replace printf format concat concat_ws
		group_concat string_agg char hex quote typeof json_type ->`)
	// extracting functions return the value at a JSON path.
	extracting = wordsOf("->> json_extract")
)

// These are SQLite's type affinity codes, as used by Cast and by comparisons.
const (
	asIs      = 'A'
	toText    = 'B'
	toNumber  = 'C'
	toInteger = 'D'
	toReal    = 'E'
)
