schema:
  type: object
  required: [patient, name, slot]
  properties:
    patient: {type: string}
    name: {type: string}
    slot: {type: string}
