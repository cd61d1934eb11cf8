package rows

import "context"

const (
	// MaxCount is the number of rows at which a count stops.
	MaxCount = 10_000
	// countTogether is how many index entries a count reads at a time.
	countTogether = 1024
)

// Count is the number of rows that a query selects on all its pages.
type Count struct {
	Rows   int
	Capped bool // there may be more, because the count reached MaxCount or its time limit
}

// count counts the rows of the query for which r has returned page. It reads them as one long page, so that it cannot
// disagree with a listing about which rows are selected.
func (rd *Reader) count(ctx context.Context, r *generationReader, q Query, page *Page) (Count, error) {
	if q.After == "" && !page.More {
		return Count{Rows: len(page.Rows)}, nil
	}
	q.After = ""
	q.Limit = MaxCount
	q.counting = true
	all, err := rd.list(ctx, r, q)
	// The count can end before it reaches the page, and rows can leave an index after the page was read.
	return Count{Rows: max(all.matched, len(page.Rows)), Capped: all.More}, err
}
