# Schema version 1: one unit per event, and a price without a currency.
schema:
  type: object
  required: [item, price]
  properties:
    item: {type: string}
    price: {type: number}
