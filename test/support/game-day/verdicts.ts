// Pure functions that evaluate the records of a game day. Times are in milliseconds since the epoch.
import type { RevisionInfo } from '../../../src/contract/index.ts';
import type { FaultKind } from './plan.ts';

/** Formats a time of day as in the daemons' logs. */
export const clockTime = (time: number) => new Date(time).toISOString().slice(11, 23);

/** A row of a table, such as an order. Its item is a unique text that the client has chosen. */
export interface Row {
  readonly id: number;
  readonly item: string;
}

export interface AcknowledgedRow extends Row {
  readonly acknowledgedAt: number;
}

/** Returns the acknowledged rows that are missing. A database that lost rows reuses their IDs, so items count too. */
export function lostRows(acknowledged: readonly Row[], stored: readonly Row[]): Row[] {
  const items = new Map(stored.map(({ id, item }) => [id, item]));
  return acknowledged.filter(({ id, item }) => items.get(id) !== item);
}

/** Returns the items that are stored more than once. No client repeats a request, so only a proxy could have. */
export function repeatedItems(stored: readonly Row[]): string[] {
  const byItem = Map.groupBy(stored, ({ item }) => item);
  return [...byItem].filter(([, orders]) => orders.length > 1).map(([item]) => item);
}

/** Returns the orders in the output of pg_dump, or `undefined` if it is cut off. */
export function ordersInDump(dump: string): Row[] | undefined {
  if (!dump.includes('-- PostgreSQL database dump complete')) return undefined;
  const rows = /^COPY public\.orders .*?\n(.*?)^\\\.$/ms.exec(dump)?.[1] ?? '';
  return [...rows.matchAll(/^(\d+)\t(.*?)\t/gm)].map(([, id, item = '']) => ({ id: Number(id), item }));
}

export interface Release {
  readonly version: number;
  /** Whether the server of this version crashes at its start. */
  readonly isBroken: boolean;
  readonly exitStatus: number;
  /** The revision that `ruche deploy` reported as started. */
  readonly accepted: number | undefined;
  /** The revisions that the stack gained during the release, after they had ended. */
  readonly revisions: readonly Pick<RevisionInfo, 'Number' | 'State'>[];
}

/**
 * Describes the releases whose result is wrong. A fault may reject a release or roll it back, and the command may miss a success.
 *
 * @param options.stopsIfBroken Whether a broken release changes data that cannot be rolled back automatically.
 */
export function releaseViolations(releases: readonly Release[], { stopsIfBroken = false } = {}): string[] {
  const numbers = releases.flatMap(({ revisions }) => revisions.map((revision) => revision.Number));
  return releases.flatMap(({ version, isBroken, exitStatus, accepted, revisions }) => {
    const [revision] = revisions;
    const hasSucceeded = revision?.State === 'succeeded';
    const hasStopped = revision?.State === 'failed' && !(isBroken && stopsIfBroken);
    const rules: [isViolated: boolean, description: string][] = [
      [revisions.length > 1, 'created several revisions'],
      [accepted !== undefined && accepted !== revision?.Number, `was accepted as revision ${accepted}, which is lost`],
      [numbers.filter((number) => number === revision?.Number).length > 1, 'shares its revision with another release'],
      [exitStatus === 0 && !hasSucceeded, 'reported a success that the stack does not have'],
      [isBroken && hasSucceeded, 'is broken, but succeeded'],
      [hasStopped || revision?.State === 'rollback-failed', 'failed and was not rolled back'],
    ];
    return rules.filter(([isViolated]) => isViolated).map(([, description]) => `release ${version} ${description}`);
  });
}

/** Returns the version that must run after these releases. The first deployment has version 1. */
export function currentVersion(releases: readonly Release[]): number {
  return releases.findLast(({ revisions }) => revisions.some(({ State }) => State === 'succeeded'))?.version ?? 1;
}

export interface Period {
  readonly startedAt: number;
  readonly endedAt: number;
}

export interface InjectedFault extends Period {
  readonly kind: FaultKind;
  readonly host: string;
  /** Whether the host had the database's primary when the fault started. */
  readonly isPrimary: boolean;
}

export interface FailedRequest extends Period {
  readonly cause: string;
}

/** How long a fault can explain failures after its end. A node has to rejoin, and PostgreSQL has to recover. */
export const AFTERMATH_MS = 60_000;
export const NO_FAULT = 'no fault';

/**
 * Names the fault that most likely failed a request, such as "during partition of the primary". Every request needs the
 * primary, so its faults take precedence. After that, an active fault precedes one that has ended.
 */
export function blame(request: FailedRequest, faults: readonly InjectedFault[]): string {
  const recent = faults
    .filter(({ startedAt, endedAt }) => startedAt <= request.endedAt && request.startedAt <= endedAt + AFTERMATH_MS)
    .toSorted((a, b) => b.endedAt - a.endedAt);
  const fault = recent.find(({ isPrimary }) => isPrimary) ?? recent[0];
  if (fault === undefined) return NO_FAULT;
  const phase = request.startedAt <= fault.endedAt ? 'during' : 'after';
  return `${phase} ${fault.kind} of ${fault.isPrimary ? 'the primary' : 'another node'}`;
}

/** Returns the longest time without an acknowledged write in a period. The writes are in the order of their acknowledgments. */
export function longestOutage(
  acknowledged: ReadonlyArray<{ readonly acknowledgedAt: number }>,
  { startedAt, endedAt }: Period,
): number {
  let previous = startedAt;
  let longest = 0;
  for (const time of [...acknowledged.map(({ acknowledgedAt }) => acknowledgedAt), endedAt]) {
    longest = Math.max(longest, time - previous);
    previous = time;
  }
  return longest;
}

/** Returns a line for each distinct text with its count, the most frequent first. */
export function tally(texts: readonly string[]): string[] {
  return [...Map.groupBy(texts, (text) => text)]
    .sort(([, a], [, b]) => b.length - a.length)
    .map(([text, { length }]) => `${String(length).padStart(6)}  ${text}`);
}

export interface Series {
  readonly name: string;
  /** The samples, at regular intervals. */
  readonly values: readonly number[];
  /** The growth from one quarter to the next that counts as noise. */
  readonly tolerance: number;
}

/** The use of one resource by a host or by some of its processes. */
export interface Usage {
  readonly host: string;
  readonly name: string;
  readonly tolerance: number;
  /** Each sample has the use of every part, such as a program or a directory. */
  readonly samples: Array<Readonly<Record<string, number>>>;
}

export function totalOf({ name, tolerance, samples }: Usage): Series {
  const values = samples.map((parts) => Object.values(parts).reduce((total, value) => total + value, 0));
  return { name, tolerance, values };
}

/** A part is worth a line of the report if it has grown by this share of the tolerance since the first or the second quarter. */
const NOTABLE_GROWTH = 0.1;

/** Returns a line with the lowest total of each quarter, and one for each part that has grown. */
export function describeUsage(usage: Usage): string[] {
  const format = (floors: readonly number[]) => floors.map((floor) => floor.toFixed(1)).join(', ');
  const lines = [`  ${usage.name}: ${format(quarterFloors(totalOf(usage).values))}`];
  const parts = new Set(usage.samples.flatMap(Object.keys));
  if (parts.size === 1) return lines;
  for (const part of parts) {
    const floors = quarterFloors(usage.samples.map((sample) => sample[part] ?? 0));
    const [first = 0, second = 0, , fourth = 0] = floors;
    const growth = fourth - Math.min(first, second);
    if (growth > NOTABLE_GROWTH * usage.tolerance) lines.push(`      ${part}: ${format(floors)}`);
  }
  return lines;
}

/** Returns the minimum of each quarter. Garbage and work in progress only add to a value, but a leak raises its minimum. */
export function quarterFloors(values: readonly number[]): number[] {
  const boundary = (quarter: number) => Math.floor((quarter * values.length) / 4);
  return [0, 1, 2, 3].map((quarter) => Math.min(...values.slice(boundary(quarter), boundary(quarter + 1))));
}

/**
 * Returns whether a resource grows in both the third and the fourth quarter. The first half fills the caches. A single step
 * is no leak either, because a node can get its first image or become the leader at any time.
 */
export function keepsGrowing({ name, values, tolerance }: Series): boolean {
  if (values.length < 4) throw new Error(`${name} has too few samples`);
  const [, second = 0, third = 0, fourth = 0] = quarterFloors(values);
  return third - second > tolerance && fourth - third > tolerance;
}
