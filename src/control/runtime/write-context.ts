import type { Instant, Random } from '../../base/index.ts';
import { clockOffsetMs, type Timestamp, timestamp } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';

/** The inputs of a write other than the store view and the request. A `LoopContext` is a valid `WriteContext`. */
export interface WriteContext {
  /** The current store time in milliseconds. */
  readonly now: Instant;
  /** The source of new IDs and names. */
  readonly random: Random;
  /** The client's API minor version. Newer fields of its spec are dropped. By default, all fields are kept. */
  readonly apiMinor?: number;
}

/** A decided write of one object. It takes effect when the caller commits the transaction. */
export interface Write {
  readonly id: string;
  readonly name: string;
  readonly transaction: Transaction;
  readonly warnings: readonly Warning[];
}

/** A setting or a plan that was accepted, but that may not do what the user expects. Only people read `message`. */
export interface Warning {
  readonly code:
    | 'addresses-scarce'
    | 'affinity-unmatched'
    | 'already-failing'
    | 'autoscaled'
    | 'backup-doubtful'
    | 'backup-missing'
    | 'budget-exhausted'
    | 'certificate'
    | 'data-at-risk'
    | 'data-left-behind'
    | 'data-not-restored'
    | 'deployment-ended'
    | 'driver'
    | 'empty-variable'
    | 'exposed-variable'
    | 'file-conflict'
    | 'file-untracked'
    | 'image'
    | 'ingress-disabled'
    | 'job-not-repeated'
    | 'job-repeated'
    | 'job-unscheduled'
    | 'label-ignored'
    | 'no-check'
    | 'no-rollback'
    | 'outage'
    | 'placement'
    | 'preview-access'
    | 'regrouped'
    | 'rotation-kept'
    | 'route'
    | 'service-omitted'
    | 'setting'
    | 'spec'
    | 'update-waits'
    | 'user-namespace'
    | 'volume'
    | 'volume-kept'
    | 'volume-nodes-kept';
  /** The name of the service, network, volume, image or stack, or else `cluster`. */
  readonly subject: string;
  readonly message: string;
}

export type WarningMessages = Partial<Record<Warning['code'], readonly string[]>>;

export function warning(code: Warning['code'], subject: string, message: string): Warning {
  return { code, subject, message };
}

/** Returns a warning for each message, in the order of the keys. */
export function warningsAbout(subject: string, messages: WarningMessages): Warning[] {
  const codes = Object.keys(messages) as Array<Warning['code']>;
  return codes.flatMap((code) => (messages[code] ?? []).map((message) => ({ code, subject, message })));
}

/** Puts the subject before the message, for a list that covers several objects. */
export function withNamedSubject({ code, subject, message }: Warning): Warning {
  return { code, subject, message: `${subject}: ${message}` };
}

/** Converts a store time to the time of day. */
export function timeOfDay(view: View, now: Instant): Timestamp {
  return timestamp(now + clockOffsetMs(view));
}

/** Returns the metadata of a new object. The store replaces these values when it applies the write. */
export function initialMeta(view: View, now: Instant) {
  const createdAt = timeOfDay(view, now);
  return { Version: { Index: 0 }, CreatedAt: createdAt, UpdatedAt: createdAt };
}
