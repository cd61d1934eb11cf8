// Generated from events.yaml by 'npm run types'.

export interface EventData {
  AppointmentBooked: AppointmentBookedSchema;
  AppointmentMoved: AppointmentMovedSchema;
  ReminderDue: AppointmentMovedSchema;
}
export interface AppointmentBookedSchema {
  patient: string;
  name: string;
  slot: string;
}
export interface AppointmentMovedSchema {
  slot: string;
}
