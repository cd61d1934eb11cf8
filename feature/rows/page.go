package rows

import (
	"context"
	"time"

	"cairn/fsm"
)

// filterTime is how long a query searches or counts before it returns a partial result.
const filterTime = time.Second

// Unjudged counts the rows for which a query's condition could not be evaluated. They are not on the page. Key and Reason are those
// of the first one.
type Unjudged struct {
	Rows        int
	Key, Reason string
}

// pageBuilder applies the limits and the condition of a query to the rows of one page.
type pageBuilder struct {
	Page
	q        *Query
	begun    time.Time
	size     int         // total size of the states in Rows
	due      func() bool // reports whether the time budget is spent
	advanced bool        // at least one row was examined, so ending the page here still makes progress
}

func newPageBuilder(ctx context.Context, q *Query, generation uint64) *pageBuilder {
	begun := time.Now()
	pageIsDue := fsm.PageEnd(ctx)
	searches := q.Where != nil || q.counting
	due := func() bool {
		return pageIsDue() || searches && time.Since(begun) >= filterTime
	}
	return &pageBuilder{Page: Page{Generation: generation}, q: q, begun: begun, due: due}
}

// endsBefore reports whether s must be left for the next page, and sets More if so.
func (b *pageBuilder) endsBefore(s *State) bool {
	b.ExceedsBytes = b.matched < b.q.Limit && len(b.Rows) > 0 && b.size+len(s.Row.State) > b.q.Bytes
	full := b.matched == b.q.Limit || b.ExceedsBytes
	b.More = full || b.advanced && b.due()
	return b.More
}

// endsAfterSkipped reports whether a page in key order ends after a row that does not exist, and sets More if so. The key of
// that row may be erased data, so the next page continues from it only if hidesKeys promises that Next will be encrypted.
func (b *pageBuilder) endsAfterSkipped(key string, hidesKeys bool) bool {
	canEnd := b.advanced || b.q.counting || hidesKeys
	b.More = canEnd && b.due()
	if b.More && !b.advanced && hidesKeys {
		b.Next = key
	}
	return b.More
}

// endsAmongOthers reports whether the page ends while an index yields keys without the query's prefix, and sets More if
// so. The caller may have no permission for those keys, so a cursor never continues from one of them.
func (b *pageBuilder) endsAmongOthers() bool {
	canEnd := b.advanced || b.q.counting
	b.More = b.q.Prefix != "" && canEnd && time.Since(b.begun) >= filterTime
	return b.More
}

// offer adds a row to the page if it satisfies the condition, and reports whether it does.
func (b *pageBuilder) offer(s *State) bool {
	b.advanced = true
	if !b.satisfies(s) {
		return false
	}
	b.matched++
	if !b.q.counting {
		b.size += len(s.Row.State)
		b.Rows = append(b.Rows, *s)
	}
	return true
}

func (b *pageBuilder) satisfies(s *State) bool {
	if b.q.Where == nil {
		return true
	}
	state := s.Row.State
	if state == nil {
		state = s.Init
	}
	holds, err := b.q.Where.Holds(s.Key, state)
	if err != nil {
		b.Unjudged.Rows++
		if b.Unjudged.Rows == 1 {
			b.Unjudged.Key = s.Key
			b.Unjudged.Reason = err.Error()
		}
	}
	return holds
}
