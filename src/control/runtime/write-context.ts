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

/**
 * What a finding means for the request that caused it:
 *
 * - `note`: it tells the user what will happen.
 * - `warning`: the request is accepted, but it may not do what the user expects.
 * - `question`: the client must have the user confirm it, because data is at risk.
 * - `refusal`: the request is rejected.
 */
export type Severity = 'note' | 'warning' | 'question' | 'refusal';

/** Something that a write or a plan has to tell its user. Programs read `code` and `severity`, and only people read `message`. */
export interface Finding {
  readonly severity: Severity;
  readonly code:
    | 'addresses-scarce'
    | 'affinity-unmatched'
    | 'already-failing'
    | 'autoscaled'
    | 'backup-doubtful'
    | 'backup-missing'
    | 'budget-exhausted'
    | 'certificate'
    | 'data'
    | 'data-at-risk'
    | 'data-left-behind'
    | 'data-not-restored'
    | 'data-unusable'
    | 'deployment-ended'
    | 'driver'
    | 'empty-variable'
    | 'exposed-variable'
    | 'file-conflict'
    | 'file-untracked'
    | 'half-protected'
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

export type Warning = Finding & { readonly severity: 'warning' };

export type WarningMessages = Partial<Record<Finding['code'], readonly string[]>>;

export function finding<S extends Severity>(severity: S, code: Finding['code'], subject: string, message: string) {
  return { severity, code, subject, message };
}

/** Returns a finding for each message, in the order of the keys. */
export function findingsAbout<S extends Severity>(severity: S, subject: string, messages: WarningMessages) {
  const codes = Object.keys(messages) as Array<Finding['code']>;
  return codes.flatMap((code) => (messages[code] ?? []).map((message) => finding(severity, code, subject, message)));
}

export function warning(code: Finding['code'], subject: string, message: string): Warning {
  return finding('warning', code, subject, message);
}

export function warningsAbout(subject: string, messages: WarningMessages): Warning[] {
  return findingsAbout('warning', subject, messages);
}

/** Puts the subject before the message, for a list that covers several objects. */
export function withNamedSubject({ code, subject, message }: Warning): Warning {
  return warning(code, subject, `${subject}: ${message}`);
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
