tests:
- name: a moved appointment needs a new reminder
  given:
  - {stream: booking-1, type: AppointmentBooked, data: {patient: "7", name: Ada, slot: "2035-03-05T09:00Z"}}
  - {stream: booking-1, type: ReminderDue, data: {slot: "2035-03-05T09:00Z"}}
  when:
  - {stream: booking-1, type: AppointmentMoved, data: {slot: "2035-03-06T10:00Z"}}
  then:
    rows: {booking-1: {name: Ada, slot: "2035-03-06T10:00Z", reminded: false}}

- name: the schema requires a slot
  when:
  - {stream: booking-1, type: AppointmentBooked, data: {patient: "7", name: Ada}}
  then: {refused: slot, rows: {}}
