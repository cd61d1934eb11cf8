title: EventData
type: object
required: [AppointmentBooked, AppointmentMoved, ReminderDue]
properties:
  AppointmentBooked: {title: AppointmentBooked, $ref: "definitions/schemas/AppointmentBooked/1.yaml#/schema"}
  AppointmentMoved: {title: AppointmentMoved, $ref: "definitions/schemas/AppointmentMoved/1.yaml#/schema"}
  ReminderDue: {title: ReminderDue, $ref: "definitions/schemas/ReminderDue/1.yaml#/schema"}
