// The deadlines and heartbeat periods of the end-to-end tests. A deadline only ends a test that hangs, so each is several
// times as long as a busy machine needs.

/** The deadline of `waitFor` and `expect.poll`. */
export const WAIT_TIMEOUT_MS = 90_000;
/** The deadline of one run of a program. */
export const COMMAND_TIMEOUT_MS = 180_000;
/** The deadline of a command that may build, deploy or restore an application. */
export const OPERATION_TIMEOUT_MS = 480_000;
/** The deadline of a test or a hook. It is longer than the others, because their errors say more. */
export const TEST_TIMEOUT_MS = 600_000;

/** The shortest pause of `expect.poll`. */
export const POLL_INTERVAL_MS = 250;
/** A poll pauses for this multiple of its probe's duration. Most probes start a CLI, which takes CPU time from the daemons. */
export const PROBE_DURATION_FACTOR = 3;
/** A slow probe lengthens the pause of `expect.poll` only up to this limit, so that the test sees a brief state. */
export const MAX_POLL_PAUSE_MS = 1_500;

/**
 * A node is down after three heartbeat periods of silence. With the default of one second, that can happen to a healthy
 * node on a busy machine, and its tasks are then replaced.
 */
export const HEARTBEAT_PERIODS = {
  /** For tests that wait until a lost node is down. */
  short: '2s',
  /** No node goes down because it is slow, or because its daemon restarts. */
  long: '20s',
  /** No node goes down during an outage that lasts for a whole test. */
  longest: '60s',
} as const;

export type Heartbeat = keyof typeof HEARTBEAT_PERIODS;
