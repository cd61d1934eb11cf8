schema:
  type: object
  required: [amount]
  properties:
    amount: {type: integer, minimum: 1, maximum: 1000000000}
  additionalProperties: false
assert_format: true
