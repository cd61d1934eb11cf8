tests:
- name: an account can be emptied
  given:
  - {stream: account-ada, type: FundsDeposited, data: {amount: 100}}
  when:
  - {stream: account-ada, type: FundsWithdrawn, data: {amount: 100}}
  then:
    rows: {account-ada: {balance: 0}}

- name: an account cannot be overdrawn
  given:
  - {stream: account-ada, type: FundsDeposited, data: {amount: 100}}
  when:
  - {stream: account-ada, type: FundsWithdrawn, data: {amount: 101}}
  then: {refused: insufficient funds}
