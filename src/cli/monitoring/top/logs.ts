import { messageOf } from '../../../base/index.ts';
import { type DaemonAddress, type LogLine, mergeLogLines, readLog, streamTransport } from '../../../client/index.ts';
import type { FeedObject } from '../../../contract/index.ts';
import { printable } from '../../shared/output.ts';

const MAX_LINES = 2_000;
const MAX_LINE_LENGTH = 4_096;

export interface LogView {
  readonly kind: 'log';
  readonly parent: FeedObject;
  filter: string;
  /** The newest lines, oldest first. The array is replaced when lines arrive. */
  lines: readonly LogLine[];
  /** Set while the user has scrolled up: the lines at that time, and the number of rows below the screen. */
  paused?: { readonly lines: readonly LogLine[]; offset: number } | undefined;
  /** Why lines may be missing. */
  problem?: string | undefined;
}

/** Follows the log of a service or task until the signal is aborted. It never rejects. */
export async function followLog(
  daemon: DaemonAddress,
  view: LogView,
  onChange: () => void,
  signal: AbortSignal,
): Promise<void> {
  const { Kind, ID } = view.parent;
  const received: LogLine[] = [];
  // This starts empty because the tail is read again. The view keeps its previous lines until new ones arrive.
  let lines: readonly LogLine[] = [];
  const publish = () => {
    lines = mergeLogLines(lines, received.splice(0), MAX_LINES);
    view.lines = lines;
    onChange();
  };
  const onProblem = (message: string | undefined) => {
    view.problem = message;
    onChange();
  };
  await readLog(streamTransport(daemon), `/${Kind}s/${ID}`, {
    follow: true,
    maxRecordLength: MAX_LINE_LENGTH,
    signal,
    onLine: (line) => {
      if (received.length === 0) setImmediate(publish);
      received.push({ ...line, text: printable(line.text).trimEnd() });
    },
    onProblem,
    onInterrupted: (error) => onProblem(messageOf(error)),
  });
}
