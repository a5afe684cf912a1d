import type { FoundLine, LogMessage, QueryOf } from '../../../contract/index.ts';
import { fixedTimestampOf, parseInstant } from '../../../model/index.ts';

/** A search continues this long before its newest line, because nodes differ in their clocks and in their delays. */
const OVERLAP_MS = 60_000;

/** The last line that was printed for a task. */
interface Position {
  readonly time: string;
  /** The number of printed lines with that time. */
  readonly count: number;
  /** The newest time of any line when this one arrived. It is far ahead of `time` if the task has a backlog. */
  readonly arrivedAt: string;
}

/**
 * Tracks how far the output of a log search has got, so that another request can continue it without losing or repeating
 * a line. That request overlaps the earlier ones, and `accept` drops what was already printed. All times are in UTC with
 * nine fractional digits, and an empty one means the beginning.
 */
export class LogCursor {
  readonly #original: QueryOf<'GET /logs'>;
  readonly #now: () => number;
  /** By task ID, or for access logs by service and node. */
  readonly #positions = new Map<string, Position>();
  /** For each node that is not responding, the time from which its lines are missing. */
  readonly #missingSince = new Map<string, string>();
  /** Nothing before this time is still wanted from the nodes that respond. */
  #floor = '';
  #newest = '';
  #response = newResponse('', new Map());

  /** @param now Returns the time of day in milliseconds. */
  constructor(query: QueryOf<'GET /logs'>, now: () => number = Date.now) {
    this.#original = query;
    this.#now = now;
  }

  /** Returns the query of the next request. The messages that follow must be those of its response. */
  resume(): QueryOf<'GET /logs'> {
    const since = [this.#resumeTime(), ...this.#missingSince.values()].sort()[0] ?? '';
    this.#response = newResponse(since, this.#positions);
    if (since === '') return this.#original;
    const { tail: _tail, ...query } = this.#original;
    const requestedSince = parseInstant(query.since ?? '') ?? 0;
    return (parseInstant(since) ?? 0) > requestedSince ? { ...query, since } : query;
  }

  /** Records a message. Returns false for a line that an earlier response has already delivered. */
  accept(message: LogMessage): boolean {
    if (message.Type === 'line') return this.#acceptLine(message);
    if (message.Type === 'end') this.#endExistingLines(message.Time);
    else if (message.Type === 'resumed') this.#missingSince.delete(message.Node);
    else if (message.Node !== undefined && message.Before === undefined) {
      if (!this.#response.hasEnded) this.#response.missingNodes.add(message.Node);
      else if (!this.#missingSince.has(message.Node)) this.#missingSince.set(message.Node, this.#resumeTime());
    }
    return true;
  }

  #acceptLine({ TaskID, ServiceID, Node, Time }: FoundLine): boolean {
    const log = TaskID || `${ServiceID}@${Node}`;
    const printed = this.#response.printed.get(log);
    if (printed !== undefined && Time < printed.time) return false;
    if (printed?.time === Time && printed.count > 0) {
      printed.count--;
      return false;
    }
    // The first line of a tail defines where it starts.
    if (this.#floor === '' && this.#original.tail !== undefined) this.#floor = Time;
    if (Time > this.#newest) this.#newest = Time;
    const last = this.#positions.get(log);
    const count = last?.time === Time ? last.count + 1 : 1;
    if (Time >= (last?.time ?? '')) this.#positions.set(log, { time: Time, count, arrivedAt: this.#newest });
    return true;
  }

  #endExistingLines(time: string): void {
    const { since, missingNodes } = this.#response;
    const isTail = since === '' && this.#original.tail !== undefined;
    this.#missingSince.clear();
    for (const node of missingNodes) this.#missingSince.set(node, isTail ? time : since);
    this.#floor = time;
    this.#response.hasEnded = true;
  }

  #resumeTime(): string {
    if (this.#newest === '') return this.#floor;
    const earlier = (time: string) => fixedTimestampOf(Math.min(parseInstant(time) ?? 0, this.#now()) - OVERLAP_MS);
    // `earlier` also limits the effect of a node whose clock is far ahead.
    const recent = earlier(this.#newest);
    let time = recent;
    for (const position of this.#positions.values())
      if (position.arrivedAt >= recent && position.time < time) time = position.time;
    // biome-ignore lint/complexity/useMathMinMax: These times are not of the type number.
    return time > this.#floor ? time : this.#floor;
  }
}

function newResponse(since: string, positions: ReadonlyMap<string, Position>) {
  /** What earlier responses have printed. Each count goes down as this response repeats those lines. */
  const printed = new Map(Array.from(positions, ([taskId, { time, count }]) => [taskId, { time, count }]));
  return { since, printed, missingNodes: new Set<string>(), hasEnded: false };
}
