# The balance of every account, and a guard that rejects overdrafts. The
# stream account-42 is the row account-42.
name: account
match: {category: account}
init: {balance: 0}
when:
  FundsDeposited: "{'balance': state.balance + event.data.amount}"
  FundsWithdrawn: "{'balance': state.balance - event.data.amount}"
guards:
  FundsDeposited:
  - rule: event.data.amount > 0
    message: an amount is more than nothing
  FundsWithdrawn:
  - rule: event.data.amount > 0
    message: an amount is more than nothing
  - rule: state.balance >= event.data.amount
    message: insufficient funds
