import { assert } from '../base/index.ts';

/**
 * Raft tuning parameters. Times are in ticks, and the defaults assume a 100 ms tick. Failover times with the defaults:
 * - If the leader's process exits, its connections close and an election follows within about 0.5 s.
 * - If its host or link fails, followers wait for `electionTicks` plus jitter, about 2 s.
 * - If it stalls for less than `electionTicks`, it remains the leader.
 */
export interface Settings {
  /** The interval between heartbeats. */
  readonly heartbeatTicks: number;
  /**
   * The election timeout. A follower starts a pre-vote after this long without a leader, and a leader steps down after
   * this long without a quorum. It must exceed normal stalls: a busy host can pause a process for more than a second.
   */
  readonly electionTicks: number;
  /** The maximum random addition to the election timeout, so that followers do not time out together. */
  readonly jitterTicks: number;
  /**
   * The delay before a pre-vote when there is no leader: at startup, after a lost connection, or after a lost election.
   * Up to the same amount is added at random. An early pre-vote is harmless, because members with a leader reject it
   * and nothing is written to disk.
   */
  readonly retryTicks: number;

  /** Limit on one append, unless a single entry is larger. It delays a heartbeat by 20 ms on a 100 Mbit/s link. */
  readonly appendBytes: number;
  /** Limit on unacknowledged appends per follower. */
  readonly inFlightMessages: number;
  /** Limit on unacknowledged entry bytes per follower, which bounds the data sent in one round trip. */
  readonly inFlightBytes: number;
  /** Limit on uncommitted entry bytes. Further proposals are rejected, unless there is no backlog at all. */
  readonly uncommittedBytes: number;
  /** Limit on bytes delivered to the state machine but not applied yet. At least one entry is always delivered. */
  readonly unappliedBytes: number;

  /** Limit on unacknowledged snapshot chunks per follower. */
  readonly chunksInFlight: number;
  /** Limit on concurrent snapshot transfers. Other followers wait. */
  readonly snapshotsInFlight: number;
  /** Limit on the entry bytes retained before the latest snapshot, so that slow followers can catch up without it. */
  readonly retainedBytes: number;
}

export const DEFAULT_SETTINGS: Settings = {
  heartbeatTicks: 1,
  electionTicks: 15,
  jitterTicks: 7,
  retryTicks: 2,
  appendBytes: 256 * 1024,
  inFlightMessages: 128,
  inFlightBytes: 4 * 1024 * 1024,
  uncommittedBytes: 16 * 1024 * 1024,
  unappliedBytes: 8 * 1024 * 1024,
  chunksInFlight: 4,
  snapshotsInFlight: 2,
  retainedBytes: 32 * 1024 * 1024,
};

/** Returns the default settings with overrides applied. Throws if the result is invalid. */
export function resolveSettings(overrides: Partial<Settings>): Settings {
  const settings = { ...DEFAULT_SETTINGS, ...overrides };
  const { heartbeatTicks, electionTicks } = settings;
  assert(
    Object.values(settings).every((value) => Number.isSafeInteger(value) && value >= 1),
    'each setting must be a positive integer',
    settings,
  );
  assert(
    electionTicks >= 3 * heartbeatTicks,
    'the election timeout must be at least three heartbeat intervals',
    settings,
  );
  return settings;
}
