schema:
  type: object
  required: [amount, due]
  properties:
    amount: {type: integer, minimum: 1, maximum: 1000000000}
    due:
      type: string
      format: date-time
      # Only the years 20xx, because a timer waits at most 100 years, and no leap second.
      pattern: '^20\d\d-\d\d-\d\d[Tt]\d\d:\d\d:[0-5]\d(\.\d+)?([Zz]|[+-]\d\d:\d\d)$'
  additionalProperties: false
assert_format: true
