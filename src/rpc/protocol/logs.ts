/** Which of a task's output is wanted. */
export interface LogOptions {
  readonly stdout: boolean;
  readonly stderr: boolean;
  /** Waits for what is still to come, until the task's container ends. */
  readonly follow: boolean;
  /** RFC 3339, or seconds since the epoch with a fraction; absent: from the start. */
  readonly since?: string;
  readonly until?: string;
  /** Only the last so many records, in order. */
  readonly tail?: number;
}

/** One line, or part of one, of a task's output. */
export interface LogRecord {
  readonly stream: 'stdout' | 'stderr';
  /** RFC 3339 with nanoseconds. */
  readonly at: string;
  readonly bytes: Uint8Array;
}
