title: EventData
type: object
required: [AppointmentBooked, AppointmentMoved, ReminderDue]
properties:
  AppointmentBooked: {$ref: "definitions/schemas/AppointmentBooked/1.yaml#/schema"}
  AppointmentMoved: {$ref: "definitions/schemas/AppointmentMoved/1.yaml#/schema"}
  ReminderDue: {$ref: "definitions/schemas/ReminderDue/1.yaml#/schema"}
