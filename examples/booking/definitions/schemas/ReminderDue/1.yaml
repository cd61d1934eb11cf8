schema:
  type: object
  required: [slot]
  properties:
    slot: {type: string}
