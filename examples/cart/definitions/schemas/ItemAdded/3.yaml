# Schema version 3: a price has a currency. All earlier prices were in euros.
schema:
  type: object
  required: [sku, quantity, price]
  properties:
    sku: {type: string}
    quantity: {type: integer, minimum: 1}
    price:
      type: object
      required: [cents, currency]
      properties:
        cents: {type: integer}
        currency: {type: string, pattern: "^[A-Z]{3}$"}
upcast: |
  {'sku': data.sku, 'quantity': data.quantity, 'price': {'cents': data.cents, 'currency': 'EUR'}}
examples:
- old: {sku: tea, quantity: 2, cents: 350}
  new: {sku: tea, quantity: 2, price: {cents: 350, currency: EUR}}
