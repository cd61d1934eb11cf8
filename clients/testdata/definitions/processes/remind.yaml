name: remind
key: patient
begins: Booked
