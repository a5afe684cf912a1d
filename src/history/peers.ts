/** The transfer of records between managers. */
import * as Type from 'typebox';
import { withTimeout } from '../base/index.ts';
import { type Coverage, coverageSchema, type Gap, type HistoryRecord, recordSchema } from '../contract/index.ts';
import { matching, type NodeMethod, type NodeTarget, streamFromNode } from '../rpc/index.ts';

const TRANSFER_TIMEOUT_MS = 5 * 60_000;

/** The request is a range of commits. The first message is the coverage, and the others are records. */
export const excerptMethod: NodeMethod<{ after: string; through: string }, Coverage | HistoryRecord> = {
  endpoint: 'GET /ruche/v1/history/records',
  decode: matching(Type.Union([recordSchema, coverageSchema])),
  responseTimeoutMs: 10_000,
  // This exceeds the size of a full history.
  maxResponseBytes: 64 * 1024 * 1024,
};

export type IndexRange = Pick<Gap, 'After' | 'Through'>;

/** A manager's records of a range of commits, and what its history contained before they were read. */
export interface Excerpt {
  readonly coverage: Coverage;
  readonly records: readonly HistoryRecord[];
}

/** Reads the records of a range from another manager. Rejects unless the response is complete. */
export async function fetchExcerpt(manager: NodeTarget, range: IndexRange, signal: AbortSignal): Promise<Excerpt> {
  const request = { after: String(range.After), through: String(range.Through) };
  const deadline = { what: 'copying the history', timeoutMs: TRANSFER_TIMEOUT_MS, signal };
  const batches = await withTimeout(manager.clock, deadline, (inner) =>
    Array.fromAsync(streamFromNode(manager, excerptMethod, request, inner)),
  );
  const [coverage, ...records] = batches.flat();
  if (coverage === undefined || isRecord(coverage) || !records.every(isRecord))
    throw new Error('the response is not a coverage followed by records');
  return { coverage, records };
}

const isRecord = (message: Coverage | HistoryRecord): message is HistoryRecord => 'ID' in message;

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
