/** The transfer of records between managers. The response is JSON Lines: the coverage, and then the records. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { addAbortSignal, type Duplex } from 'node:stream';
import { type Timers, withTimeout } from '../base/index.ts';
import { type Coverage, coverageSchema, type Gap, type HistoryRecord, recordSchema } from '../contract/index.ts';
import { parseLine } from './archive.ts';

export const RECORDS_PATH = '/ruche/v1/history/records';

const RESPONSE_TIMEOUT_MS = 10_000;
const TRANSFER_TIMEOUT_MS = 5 * 60_000;
/** This exceeds the size of a full history. */
const MAX_TRANSFER_CHARACTERS = 64 * 1024 * 1024;

export type IndexRange = Pick<Gap, 'After' | 'Through'>;

/** A manager's records of a range of commits, and what its history contained before they were read. */
export interface Excerpt {
  readonly coverage: Coverage;
  readonly records: readonly HistoryRecord[];
}

/** Reads the records of a range from the API at the other end of a tunnel. Rejects unless the response is complete. */
export function fetchExcerpt(
  clock: Timers,
  connect: (signal: AbortSignal) => Promise<Duplex>,
  { After, Through }: IndexRange,
  signal: AbortSignal,
): Promise<Excerpt> {
  const what = 'copying the history';
  return withTimeout(clock, { what, timeoutMs: TRANSFER_TIMEOUT_MS, signal }, async (transfer) => {
    const [response] = await withTimeout(clock, { what, timeoutMs: RESPONSE_TIMEOUT_MS, signal }, async (start) => {
      const tunnel = addAbortSignal(transfer, addAbortSignal(start, await connect(start)));
      const path = `${RECORDS_PATH}?after=${After}&through=${Through}`;
      const outgoing = request({ createConnection: () => tunnel, path }).end();
      // Once the response has started, its stream reports the same errors.
      outgoing.on('error', () => undefined);
      return once(outgoing, 'response');
    });
    return readExcerpt(response).finally(() => response.socket?.destroy());
  });
}

async function readExcerpt(response: IncomingMessage): Promise<Excerpt> {
  if (response.statusCode !== 200) throw new Error(`the manager responded with the status ${response.statusCode}`);
  let coverage: Coverage | undefined;
  const records: HistoryRecord[] = [];
  let partialLine = '';
  let size = 0;
  for await (const chunk of response.setEncoding('utf8')) {
    size += chunk.length;
    if (size > MAX_TRANSFER_CHARACTERS) throw new Error('the response is too large');
    const lines = (partialLine + chunk).split('\n');
    partialLine = lines.pop() ?? '';
    for (const line of lines) {
      const record = coverage && parseLine(recordSchema, line);
      if (record !== undefined) records.push(record);
      else if (coverage !== undefined) throw new Error('the response has an invalid record');
      else coverage = parseLine(coverageSchema, line);
      if (coverage === undefined) throw new Error('the response does not start with a coverage');
    }
  }
  if (coverage === undefined || partialLine !== '') throw new Error('the response is incomplete');
  return { coverage, records };
}

/** Returns the parts of a gap that a history with this coverage is missing too. */
export function uncovered(gap: Gap, { Index, Time, Gaps }: Coverage): Gap[] {
  const future: Gap = { After: Index, Through: gap.Through, From: Time, Until: gap.Until };
  const overlaps = [...Gaps, future].map((other) => {
    const start = other.After > gap.After ? other : gap;
    const end = other.Through < gap.Through ? other : gap;
    return { After: start.After, Through: end.Through, From: start.From, Until: end.Until };
  });
  return overlaps.filter(({ After, Through }) => After < Through);
}
