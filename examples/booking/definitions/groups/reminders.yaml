name: reminders
match: {category: booking, types: [AppointmentBooked, AppointmentMoved]}
start: beginning
lease: 5s
