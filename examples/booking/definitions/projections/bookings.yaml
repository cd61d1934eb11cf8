name: bookings
match: {category: booking}
when:
  AppointmentBooked: "{'name': event.data.name, 'slot': event.data.slot, 'reminded': false}"
  AppointmentMoved: "{'slot': event.data.slot, 'reminded': false}"
  ReminderDue: "{'reminded': true}"
indexes:
  by_slot: [slot]
