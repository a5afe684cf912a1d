/** The words that the CLI, the status and the history share. This file runs in a browser. */
import { formatMs, formatTimestamp } from '../../base/index.ts';
import type { CloneInfo } from '../clones.ts';

/** Returns a line for each job and check, such as `The job shop_migrate took 3s.`, with its output. */
export function describeCloneResults({ Results }: Pick<CloneInfo, 'Results'>): string[] {
  return Results.flatMap(({ Service, Kind, Stage, DurationMs, Failure, Output }) => {
    const subject = { job: `The job ${Service}`, service: Service, check: `The check of ${Service}` }[Kind];
    const source = Stage === 'dumps' ? ' with the dumps' : '';
    const success = Kind === 'check' ? 'passed' : 'completed';
    const duration = DurationMs === undefined ? '' : ` in ${formatMs(DurationMs)}`;
    const line = `${subject} ${Failure === undefined ? success : 'failed'}${source}${duration}`;
    return [`${line}${Output.length > 0 ? ':' : '.'}`, ...Output.map((text) => `  ${text}`)];
  });
}

/** Returns a phrase such as `the backup of 2027-01-08 03:00:00 UTC (5d1f20aa, 9b3c0e71)`. */
export function describeDrilledBackup({
  Snapshots,
}: {
  readonly Snapshots: ReadonlyArray<{ ID: string; Time: string }>;
}): string {
  const [oldest] = Snapshots.map(({ Time }) => Time).sort();
  if (oldest === undefined) return 'no backup';
  return `the backup of ${formatTimestamp(oldest)} (${Snapshots.map(({ ID }) => ID.slice(0, 8)).join(', ')})`;
}

/** Returns a line for each snapshot from which a clone has its data, and its notes. */
export function describeCloneData({ Snapshots, Notes }: CloneInfo): string[] {
  const sources = Snapshots.map(({ Name, Kind, IsBackup, Description }) => {
    const origin = Kind === 'dump' ? 'the dump in ' : '';
    return `  ${Name}: ${origin}${Description}${IsBackup ? ', from the backup repository' : ''}`;
  });
  return [...sources, ...Notes];
}

/** Returns the verdict of a rehearsal or a drill that has ended. */
export function describeOutcome({ Purpose, Stack, State, Message, DurationMs = 0 }: CloneInfo): string {
  const subject = Purpose === 'drill' ? `The drill of ${Stack}` : 'The rehearsal';
  if (State === 'passed') return `${subject} passed in ${formatMs(DurationMs)}.`;
  if (State === 'failed') return `${subject} failed: ${Message}.`;
  if (Purpose === 'drill') return `${subject} has no result: ${Message}.`;
  if (State === 'inconclusive') return `The release is not rehearsed: ${Message}.`;
  return `${subject} was interrupted: ${Message}. ${Stack} is unchanged.`;
}
