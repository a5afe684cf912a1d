/** The words that the CLI and the dashboard share. This file runs in a browser. */
import { formatList } from '../../base/index.ts';
import type { HistoryEntry, HistoryLog, HistoryReport } from '../history.ts';

type FormatTime = (time: string) => string;

/** Returns where a failure happened and how often, such as `12 times until 03:20, on node1, image web:2`. */
export function describeCircumstances(entry: HistoryEntry, formatTime: FormatTime): string {
  const { Count, Time, LastTime = Time, Nodes = [], ExitCode, Image, ImageDigest } = entry;
  const period = LastTime === Time ? '' : ` until ${formatTime(LastTime)}`;
  const digest = ImageDigest === undefined ? '' : ` (${ImageDigest})`;
  const parts = [
    Count > 1 && `${Count} times${period}`,
    Nodes.length > 0 && `on ${formatList(Nodes)}`,
    ExitCode !== undefined && `exit code ${ExitCode}`,
    Image !== undefined && `image ${`${Image}${digest}`.replaceAll(/(sha256:[0-9a-f]{12})[0-9a-f]{52}/g, '$1')}`,
  ];
  return parts.filter((part) => part !== false).join(', ');
}

/** Returns the sentence that introduces the lines of a log, or that says why there are none. */
export function describeLog({ Time, TaskID, Node, Lines, Error: error }: HistoryLog, formatTime: FormatTime): string {
  const task = `task ${TaskID.slice(0, 12)}${Node === undefined ? '' : ` on ${Node}`}`;
  if (error !== undefined) return `The log of ${task} is unavailable: ${error}`;
  if (Lines === undefined) return `The log of ${task} has not been read.`;
  if (Lines.length === 0) return `The log of ${task} was empty, or its container had been removed.`;
  return `Last log lines of ${task}${Time === undefined ? '' : `, at ${formatTime(Time)}`}:`;
}

export function describeIncomplete(
  { From, Until, Reason }: HistoryReport['Incomplete'][number],
  formatTime: FormatTime,
): string {
  const bounds = [From && `from ${formatTime(From)}`, Until ? `until ${formatTime(Until)}` : 'until now'];
  return `entries may be missing ${bounds.filter(Boolean).join(' ')}: ${Reason}`;
}
