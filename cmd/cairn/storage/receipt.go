package storage

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/words"
	"cairn/event"
	"cairn/proof"
)

func NewReceipt(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "receipt POSITION",
		Short: "Get an inclusion proof for an event, verifiable offline",
		Long: `Write a receipt for an event in the C2SP tlog-proof format: the event's record, a signed head
of the log's Merkle tree, and an inclusion proof. 'cairn verify --receipt FILE' verifies it
offline, as can other transparency log libraries.

The receipt contains the event's data, which anyone who has the file can read.`,
		Example: `  cairn receipt 812 > order-17.tlog-proof
  cairn verify --receipt order-17.tlog-proof`,
		Args: cli.ExactArgs(1, "a position"),
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := cli.ParsePosition(args[0])
			if err != nil || at.Position == 0 {
				return cli.Usagef(cmd, "POSITION must be a number such as 812, or 812@LOG with the id of its log")
			}
			return a.WithClient(cmd.Context(), func(ctx context.Context, c *client.Client) error { return receipt(ctx, a, c, at) })
		},
	}
}

func receipt(ctx context.Context, a *cli.App, c *client.Client, at cli.Position) error {
	text, err := c.Receipt(ctx, at.Position)
	if err == nil {
		err = checkReceiptLog(ctx, c, text, at)
	}
	if err == nil {
		_, err = a.Stdout.Write(text)
	}
	return err
}

// checkReceiptLog returns an error unless the receipt's log shares the requested position with the log named in at.
func checkReceiptLog(ctx context.Context, c *client.Client, receipt []byte, at cli.Position) error {
	if at.Log == "" {
		return nil
	}
	r, err := proof.ParseReceipt(receipt)
	if err != nil {
		return err
	}
	head, err := proof.Unsigned(r.Head)
	if err != nil || head.Log == at.Log {
		return err
	}
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	if cluster.Log != head.Log { // the receipt and the cluster status came from nodes with different logs
		return fmt.Errorf("this is log %s, not %s", head.Log, at.Log)
	}
	return at.CheckWithin(&cluster)
}

type receiptVerdict struct {
	Log      string          `json:"log"`
	Position uint64          `json:"position"`
	Sound    bool            `json:"sound"`
	Size     uint64          `json:"size"` // tree size of the signed head that includes the event
	Signers  []string        `json:"signers"`
	Event    json.RawMessage `json:"event"`
}

// readReceipt reads a receipt, and the known keys of its log if none are given.
func readReceipt(file, knownFile string, keys []client.NodeKey) (*proof.Receipt, []client.NodeKey, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, nil, err
	}
	r, err := proof.ParseReceipt(text)
	if err != nil {
		return nil, nil, err
	}
	head, err := proof.Unsigned(r.Head)
	if err != nil || len(keys) > 0 {
		return r, keys, err
	}
	known, err := openKnown(knownFile)
	if err != nil {
		return nil, nil, err
	}
	if keys = known.keys(head.Log); len(keys) == 0 {
		err = noKeys(head.Log)
	}
	return r, keys, err
}

// verifyReceipt checks a receipt with known or given keys.
func verifyReceipt(a *cli.App, file, knownFile string, keys []client.NodeKey) error {
	r, keys, err := readReceipt(file, knownFile, keys)
	if err != nil {
		return &cli.NotCheckedError{Err: err}
	}
	head, err := r.Check(verifiers(keys))
	if err != nil {
		return fmt.Errorf("the receipt is invalid: %w", err)
	}
	e, err := r.Event()
	if err != nil {
		return fmt.Errorf("the receipt is invalid: %w", err)
	}
	v := receiptVerdict{
		Log:      head.Log,
		Position: r.Position,
		Sound:    true,
		Size:     head.Size,
		Signers:  signers(keys, head.Signers),
		Event:    event.AppendJSON(nil, &e),
	}
	erased := ""
	if e.Erased {
		erased = "its data are erased; everything else is proved\n"
	}
	return a.Print(v, "%s %s, version %d of stream %s, is at position %s of log %s\nappended %s, signed by %s\n%s",
		words.Printable(e.Type), words.Printable(e.ID), e.Version, words.Printable(e.Stream), words.Thousands(e.Position), words.Printable(head.Log), event.FormatTime(e.Time), listed(v.Signers), erased)
}
