name: account
match: {category: account, types: [FundsDeposited, FundsWithdrawn]}
init: {balance: 0}
when:
  FundsDeposited: "{'balance': state.balance + event.data.amount}"
  FundsWithdrawn: "{'balance': state.balance - event.data.amount}"
guards:
  FundsWithdrawn:
  - rule: state.balance >= event.data.amount
    message: insufficient funds
indexes:
  by_balance: [balance]
