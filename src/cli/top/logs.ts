import { StringDecoder } from 'node:string_decoder';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FeedObject } from '../../api/index.ts';
import { messageOf } from '../../base/index.ts';
import { type DaemonAddress, demultiplex, openStream } from '../../client/index.ts';
import { printable } from '../output.ts';

const TAIL_LINES = 200;
const MAX_LINES = 2_000;
const MAX_LINE_LENGTH = 4_096;
const RETRY_MS = 3_000;
const LINE = /^(\d\S+) \S*?swarm\.task\.id=(\w+)\S* (.*)$/s;

export interface LogLine {
  /** RFC 3339 with nine fractional digits, so the text sorts by time. */
  readonly time: string;
  readonly taskId: string;
  readonly text: string;
}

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

/** Follows the log of a service or task until the signal is aborted. It reads the tail again after a failure, and never rejects. */
export async function followLog(
  daemon: DaemonAddress,
  view: LogView,
  onChange: () => void,
  signal: AbortSignal,
): Promise<void> {
  const { Kind, ID } = view.parent;
  const path = `/${Kind}s/${ID}/logs?stdout=1&stderr=1&timestamps=1&details=1&follow=1&tail=${TAIL_LINES}`;
  while (!signal.aborted) {
    const received: LogLine[] = [];
    // The previous lines stay until new ones arrive. Otherwise, the log of a stopped task would blink at each retry.
    let lines: readonly LogLine[] = [];
    const publish = () => {
      lines = [...lines, ...received.splice(0)]
        .sort((a, b) => Number(a.time > b.time) - Number(a.time < b.time))
        .slice(-MAX_LINES);
      view.lines = lines;
      onChange();
    };
    try {
      const response = await openStream(daemon, path, signal);
      view.problem = undefined;
      for await (const record of recordsOf(response, !response.headers['content-type']?.includes('multiplexed'))) {
        const clipped = record.length > MAX_LINE_LENGTH ? `${record.slice(0, MAX_LINE_LENGTH)} [truncated]` : record;
        const [, time, taskId = '', text = ''] = LINE.exec(clipped) ?? [];
        if (time === undefined) view.problem = clipped;
        else if (received.push({ time, taskId, text: printable(text).trimEnd() }) === 1) setImmediate(publish);
      }
    } catch (error) {
      view.problem = messageOf(error);
    }
    onChange();
    await sleep(RETRY_MS);
  }
}

/** Each frame is one record. The log of a task with a terminal has no frames, so it is split into lines. */
async function* recordsOf(source: AsyncIterable<Buffer>, hasTerminal: boolean): AsyncGenerator<string> {
  const decoder = new StringDecoder();
  let rest = '';
  for await (const { bytes } of demultiplex(source, hasTerminal)) {
    if (!hasTerminal) yield bytes.toString();
    else {
      const lines = (rest + decoder.write(bytes)).split('\n');
      rest = (lines.pop() ?? '').slice(0, MAX_LINE_LENGTH);
      yield* lines;
    }
  }
}
