package usage

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"cairn/client/api"
	"cairn/fsm/access"
)

// NoToken is the name under which requests without a valid token are counted.
const NoToken = "(none)"

// Book holds a usage account for each valid token that has made requests to this node.
type Book struct {
	tokens func() *access.Registry

	mu       sync.RWMutex // guards the fields below
	accounts map[uint64]*Account
	names    map[string]*counts
	labelled int      // number of token names with their own metric label
	gone     api.Used // usage of revoked tokens that had no metric label of their own; keeps the "(others)" counters monotonic
	sweepAt  int      // number of accounts at which those of revoked tokens are next removed
}

// NewBook returns an empty Book. tokens returns the node's current token registry.
func NewBook(tokens func() *access.Registry) *Book {
	return &Book{tokens: tokens, accounts: map[uint64]*Account{}, names: map[string]*counts{}}
}

// Account returns the account for a token number. Number 0 is the account for unauthenticated requests.
func (b *Book) Account(number uint64) *Account {
	b.mu.RLock()
	a := b.accounts[number]
	b.mu.RUnlock()
	if a != nil {
		return a
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.accounts) >= b.sweepAt {
		b.sweepLocked()
	}
	return b.accountLocked(number)
}

// accountLocked returns an account, creating it if necessary.
func (b *Book) accountLocked(number uint64) *Account {
	if a := b.accounts[number]; a != nil {
		return a
	}
	name := cmp.Or(b.tokens().Name(number), NoToken)
	if b.names[name] == nil {
		b.names[name] = &counts{name: name, labelled: b.labelled < maxLabels && name != others}
		if b.names[name].labelled {
			b.labelled++
		}
	}
	a := newAccount(number, b.tokens, b.names[name])
	if c := b.tokens().Numbered(number); c != nil && c.User != 0 {
		a.debt = b.accountLocked(c.User).debt
	}
	b.accounts[number] = a
	return a
}

// sweepLocked removes revoked tokens and their names, so that an erased name no longer appears in reports.
func (b *Book) sweepLocked() {
	tokens := b.tokens()
	maps.DeleteFunc(b.accounts, func(number uint64, _ *Account) bool { return number != 0 && !tokens.IsValid(number) })
	inUse := map[*counts]bool{}
	for _, a := range b.accounts {
		inUse[a.counts] = true
	}
	for name, c := range b.names {
		if inUse[c] {
			continue
		}
		delete(b.names, name)
		if c.labelled {
			b.labelled--
		} else {
			add(&b.gone, c.used())
		}
	}
	b.sweepAt = 2 * len(b.accounts)
}

// Totals returns the usage since startup for each token name, with the limit of the newest token of that name.
func (b *Book) Totals() []api.TokenUsage {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sweepLocked()
	byName := map[string]api.TokenUsage{}
	for _, number := range slices.Sorted(maps.Keys(b.accounts)) {
		a := b.accounts[number]
		limit := a.Limit()
		byName[a.counts.name] = api.TokenUsage{
			Name: a.counts.name, Rate: limit.Rate, Paused: limit.Paused, Subscriptions: a.counts.subscriptions.Load(), Total: a.counts.used(),
		}
	}
	return slices.Collect(maps.Values(byName))
}
