// Pure functions that evaluate the records of Gitea's game day. Times are in milliseconds since the epoch.
import type { AcknowledgedRow, FailedRequest, Period } from '../verdicts.ts';

/** A row and its file. */
export interface Attachment extends AcknowledgedRow {
  readonly uuid: string;
  /** The SHA-256 digest of the uploaded content. */
  readonly digest: string;
}

/** A period in which requests may fail. It ends as soon as the site works again, so it does not include the return of a node. */
export interface Interruption extends Period {
  readonly kind: 'failover' | 'broken release' | 'data rollback';
}

export function attribute(
  request: FailedRequest,
  interruptions: readonly Interruption[],
): Interruption['kind'] | 'neither' {
  const overlaps = ({ startedAt, endedAt }: Period) => startedAt <= request.endedAt && request.startedAt <= endedAt;
  return interruptions.find(overlaps)?.kind ?? 'neither';
}

/** A period whose files may be missing. */
export interface LossWindow extends Period {
  readonly kind: 'lost in a failover' | 'discarded by a rollback';
}

/** See "What a failover can lose" in docs/reference/standbys.md. */
const MAX_COPY_AGE_MS = 60_000;
const LEASE_MS = 20_000;

/** Returns what a failover may lose: nothing outside the promised window, and nothing from before the time that it has reported. */
export function failoverWindow(failedAt: number, writesMissingSince: number): LossWindow {
  const startedAt = Math.max(failedAt - MAX_COPY_AGE_MS, writesMissingSince);
  return { kind: 'lost in a failover', startedAt, endedAt: failedAt + LEASE_MS };
}

export type FileState = 'intact' | 'corrupt' | 'lost outside a window' | LossWindow['kind'];

/** Compares an acknowledged file with the digest of the stored one. No window excuses wrong content. */
export function fileState(
  file: Attachment,
  storedDigest: string | undefined,
  window: LossWindow | undefined,
): FileState {
  if (storedDigest !== undefined) return storedDigest === file.digest ? 'intact' : 'corrupt';
  const { acknowledgedAt } = file;
  const isInWindow = window !== undefined && window.startedAt <= acknowledgedAt && acknowledgedAt <= window.endedAt;
  return isInWindow ? window.kind : 'lost outside a window';
}
