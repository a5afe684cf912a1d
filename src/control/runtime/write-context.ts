import type { Instant, Random } from '../../base/index.ts';
import { remediesIn } from '../../base/index.ts';
import { clockOffsetMs, type Explanation, type Remedy, type Timestamp, timestamp } from '../../model/index.ts';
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
 * - `note`: a fact that the user may want to know. It must not describe a loss, a leak or a wrong result.
 * - `question`: one action that is hard to undo. The client must have the user confirm it, which `--yes` does.
 * - `omission`: the request would give up something that the stack has. Only its own `accept` confirms that.
 * - `refusal`: the request would lose data or expose it, so it is rejected. No option of a client overrides that.
 */
export type Severity = 'note' | 'question' | 'omission' | 'refusal';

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
    | 'check'
    | 'data-at-risk'
    | 'data-left-behind'
    | 'data-not-restored'
    | 'data-unusable'
    | 'deployment-ended'
    | 'driver'
    | 'empty-variable'
    | 'file-conflict'
    | 'file-untracked'
    | 'half-protected'
    | 'hidden-files'
    | 'image'
    | 'ingress-disabled'
    | 'job-not-repeated'
    | 'job-repeated'
    | 'label-ignored'
    | 'no-check'
    | 'no-rollback'
    | 'outage'
    | 'placement'
    | 'preview-access'
    | 'regrouped'
    | 'data-moved'
    | 'rotation-kept'
    | 'route'
    | 'secret'
    | 'service-omitted'
    | 'setting'
    | 'shared-name'
    | 'spec'
    | 'update-waits'
    | 'user-namespace'
    | 'volume'
    | 'volume-kept'
    | 'volume-nodes-kept';
  /** The name of the service, network, volume, image or stack, or else `cluster`. */
  readonly subject: string;
  readonly message: string;
  /** What the message recommends, if anything. */
  readonly remedies?: readonly Remedy[];
  readonly isWarning?: true;
  /** The `CODE:NAME` that gives up what an omission lacks, or what a note says that a rollback keeps. */
  readonly accept?: string;
}

export type Note = Finding & { readonly severity: 'note' };

/** A note that clients emphasize, because the request may not do what the user expects. */
export type Warning = Note & { readonly isWarning: true };

export type WarningMessages = Partial<Record<Finding['code'], readonly Explanation[]>>;

export function finding<S extends Severity>(
  severity: S,
  code: Finding['code'],
  subject: string,
  message: Explanation,
): Finding & { readonly severity: S } {
  const remedies = remediesIn(message);
  return { severity, code, subject, message: String(message), ...(remedies.length > 0 && { remedies }) };
}

/** Returns a finding for each message, in the order of the keys. */
export function findingsAbout<S extends Severity>(severity: S, subject: string, messages: WarningMessages) {
  const codes = Object.keys(messages) as Array<Finding['code']>;
  return codes.flatMap((code) => (messages[code] ?? []).map((message) => finding(severity, code, subject, message)));
}

export function warning(code: Finding['code'], subject: string, message: Explanation): Warning {
  return { ...finding('note', code, subject, message), isWarning: true };
}

/**
 * Refuses a file that would lose data or expose it. Add such a finding only to the plan of a deployment, because it must never block a
 * rollback or a restore.
 *
 * @param line What the file must say to get what it asks for today, such as `"ruche.volume.standby: off" under the labels of db`.
 */
export function refusal(code: Finding['code'], subject: string, reason: string, line: string): Finding {
  return finding('refusal', code, subject, `${subject}: ${reason}. If you want that, add: ${line}`);
}

export function warningsAbout(subject: string, messages: WarningMessages): Warning[] {
  return findingsAbout('note', subject, messages).map((note) => ({ ...note, isWarning: true }));
}

/** Puts the subject before the message, for a list that covers several objects. */
export function withNamedSubject({ code, subject, message, accept }: Warning): Warning {
  return { ...warning(code, subject, `${subject}: ${message}`), ...(accept && { accept }) };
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
