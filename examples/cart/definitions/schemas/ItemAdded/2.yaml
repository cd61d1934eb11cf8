# Schema version 2: quantities, and cents instead of fractions. Each version 1 event represents one
# unit.
schema:
  type: object
  required: [sku, quantity, cents]
  properties:
    sku: {type: string}
    quantity: {type: integer, minimum: 1}
    cents: {type: integer}
upcast: |
  {'sku': data.item, 'quantity': 1, 'cents': math.round(data.price * 100)}
examples:
- old: {item: tea, price: 3.5}
  new: {sku: tea, quantity: 1, cents: 350}
- old: {item: pin, price: 0.07}
  new: {sku: pin, quantity: 1, cents: 7}
