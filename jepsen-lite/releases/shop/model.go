package shop

import (
	"slices"
	"strings"

	"cairn/jepsen-lite/releases/bank"
)

// Payment is the business meaning of an event.
type Payment struct {
	Stream   string
	Kind     bank.Kind
	Euros    int
	Customer string
	Method   string
}

// Row is the state of a row, in the unit of its projection.
type Row struct{ Balance, Withdrawals float64 }

// Model predicts rows and verdicts. It is not safe for concurrent use.
type Model struct {
	Active Version // has the active projections
	Newest Version // has the latest schemas, which a rollback does not remove

	payments       []Payment
	deletedStreams []string
}

// Append records an accepted payment.
func (m *Model) Append(p Payment) { m.payments = append(m.payments, p) }

// Delete records that a whole stream was deleted, which removes its own row but changes no total. A truncation changes nothing.
func (m *Model) Delete(stream string) { m.deletedStreams = append(m.deletedStreams, stream) }

// Erase records that a stream was erased, so that its payments count nowhere.
func (m *Model) Erase(stream string) {
	m.payments = slices.DeleteFunc(m.payments, func(p Payment) bool { return p.Stream == stream })
}

func (m *Model) hasWallet(stream string) bool {
	return strings.HasPrefix(stream, m.Active.Prefix+"wallet-") && !slices.Contains(m.deletedStreams, stream)
}

// Rows returns the rows of one of the Projections by key.
func (m *Model) Rows(projection string) map[string]Row {
	rows := map[string]Row{}
	for _, p := range m.payments {
		key := p.Customer
		isMatched := p.Kind != bank.Deposited
		if projection == "wallets" {
			key = p.Stream
			isMatched = m.hasWallet(p.Stream)
		}
		hasRule := p.Kind != bank.Refunded || m.Active.Has(Rule)
		if !isMatched || !hasRule {
			continue
		}
		row := rows[key]
		change := float64(p.Euros * m.Active.RowScale())
		if p.Kind == bank.Withdrawn {
			change = -change
			if m.Active.Has(Count) {
				row.Withdrawals++
			}
		}
		row.Balance += change
		rows[key] = row
	}
	return rows
}

// Balance returns the balance of a row in euros.
func (m *Model) Balance(projection, key string) int {
	return int(m.Rows(projection)[key].Balance) / m.Active.RowScale()
}

// Allowance returns the euros that a customer may still withdraw. It is negative if a lowered limit is already exceeded.
func (m *Model) Allowance(customer string) int {
	return m.Active.TotalLimit + m.Balance("customers", customer)
}

// IsValid reports whether a payment satisfies the latest schema.
func (m *Model) IsValid(p Payment) bool {
	s := m.Newest.latest()
	if s.forbidsCheques && p.Method == Cheque {
		return false
	}
	return !s.forbidsZero || p.Euros > 0
}

// Rejections returns the messages of the guards that reject a payment.
func (m *Model) Rejections(p Payment) (messages []string) {
	if p.Kind != bank.Withdrawn {
		return nil
	}
	if m.hasWallet(p.Stream) && p.Euros > m.Active.SingleLimit {
		messages = append(messages, m.Active.message("wallets"))
	}
	if p.Euros > m.Allowance(p.Customer) {
		messages = append(messages, m.Active.message("customers"))
	}
	return messages
}
