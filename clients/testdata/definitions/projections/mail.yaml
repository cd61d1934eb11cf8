name: mail
match: {types: [Booked]}
key: event.data.mail
