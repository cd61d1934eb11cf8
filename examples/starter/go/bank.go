package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"cairn/client"
	"cairn/event"
)

// bank has the commands and the list. The cluster enforces the rules in definitions/.
//
// In each command, the caller's request ID becomes the event's ID, so a retried request is stored only once.
type bank struct{ cairn *client.Client }

// connect returns a client with the schema versions that this code reads and writes. It rejects all other event types.
func connect(nodes []string, token string) (*client.Client, error) {
	return client.New(client.Config{
		Nodes:           nodes,
		Token:           token,
		Schemas:         map[string]uint32{"FundsDeposited": 1, "FundsWithdrawn": 1, "PayoutRequested": 1},
		PinnedTypesOnly: true,
	})
}

func (b bank) deposit(ctx context.Context, account, requestID string, data []byte) error {
	return b.append(ctx, account, event.Event{Type: "FundsDeposited", ID: "deposit-" + requestID, Data: data})
}

// withdraw fails with an error that satisfies client.IsGuardFailed if the balance is too low.
func (b bank) withdraw(ctx context.Context, account, requestID string, data []byte) error {
	return b.append(ctx, account, event.Event{Type: "FundsWithdrawn", ID: "withdrawal-" + requestID, Data: data})
}

// requestPayout starts a payout workflow, which the tag identifies.
func (b bank) requestPayout(ctx context.Context, account, requestID string, data []byte) error {
	tags := []string{"payout:" + account + "_" + requestID}
	return b.append(ctx, account, event.Event{Type: "PayoutRequested", ID: "payout-" + requestID, Data: data, Tags: tags})
}

func (b bank) append(ctx context.Context, account string, e event.Event) error {
	_, err := b.cairn.Append(ctx, "account-"+account, []event.Event{e})
	return err
}

type balance struct {
	Account string `json:"account"`
	Balance int64  `json:"balance"`
}

// largestAccounts returns the 20 accounts with the highest balances.
func (b bank) largestAccounts(ctx context.Context) ([]balance, error) {
	page, err := b.cairn.RowsPage(ctx, "account", client.RowsOptions{Index: "by_balance", Descending: true, Limit: 20})
	if err != nil {
		return nil, err
	}
	list := make([]balance, len(page.Rows))
	for i, row := range page.Rows {
		list[i].Account = strings.TrimPrefix(row.Key, "account-")
		if err := json.Unmarshal(row.State, &list[i]); err != nil {
			return nil, fmt.Errorf("read the row %s: %w", row.Key, err)
		}
	}
	return list, nil
}
