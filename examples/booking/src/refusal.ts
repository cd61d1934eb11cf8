/** A request that the service rejects, with the HTTP status to report. Nothing was written. */
export class Refusal extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}
