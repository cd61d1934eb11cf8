package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
)

// bank simulates a payment provider that deduplicates requests by idempotency key.
type bank struct {
	log io.Writer

	mu       sync.Mutex
	receipts map[string]string // by idempotency key
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	what, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	if strings.HasSuffix(string(what), " 13") {
		http.Error(w, "the card is blocked", http.StatusPaymentRequired)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	key := r.Header.Get("Idempotency-Key")
	if b.receipts[key] == "" {
		if b.receipts == nil {
			b.receipts = map[string]string{}
		}
		b.receipts[key] = fmt.Sprint("r-", len(b.receipts)+1)
		fmt.Fprintf(b.log, "%s: %s\n", b.receipts[key], what)
	}
	fmt.Fprint(w, b.receipts[key])
}
