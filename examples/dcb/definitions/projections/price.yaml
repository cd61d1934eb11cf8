# A product is ordered at its present price, or for a while after a change at the old one. The log's
# time decides how long, not the clock of a client.
name: price
match: {types: [ProductPriced, ProductOrdered]}
key: event.data.product
when:
  ProductPriced: >-
    {'price': event.data.price,
     'previous': state.?price.orValue(null),
     'previous_until': event.time + duration(event.data.grace)}
guards:
  ProductOrdered:
  - rule: has(state.price)
    message: there is no such product
  - rule: >-
      event.data.price == state.price ||
      has(state.previous) && event.data.price == state.previous && event.time <= timestamp(state.previous_until)
    message: the price has changed
