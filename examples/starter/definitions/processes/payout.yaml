name: payout
key: payout
begins: PayoutRequested
