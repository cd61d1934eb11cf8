schema:
  type: object
  required: [amount, due]
  properties:
    amount: {type: integer, minimum: 1, maximum: 1000000000}
    due: {type: string, format: date-time}
  additionalProperties: false
assert_format: true
