name: reminders
match: {category: booking, types: [ReminderDue]}
start: beginning
lease: 5s
