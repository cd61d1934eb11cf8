// Generated from events.yaml by 'npm run types'.

export interface EventData {
  AppointmentBooked: AppointmentBooked;
  AppointmentMoved: AppointmentMoved;
  ReminderDue: ReminderDue;
}
export interface AppointmentBooked {
  patient: string;
  name: string;
  slot: string;
}
export interface AppointmentMoved {
  slot: string;
}
export interface ReminderDue {
  slot: string;
}
