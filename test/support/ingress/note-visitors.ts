// Visitors of the README's application, `examples/notes`. A POST stores its query as a note, and every response lists the notes.
import { setTimeout as delay } from 'node:timers/promises';

export interface Visit {
  readonly host: string;
  readonly method: 'GET' | 'POST';
  readonly note: string;
  readonly sentAt: number;
  readonly endedAt: number;
  /** 0 if there was no response. */
  readonly status: number;
}

export type Visitor = (request: Pick<Visit, 'host' | 'method' | 'note'>) => Promise<number>;

const PAUSE_MS = 200;
let noteCount = 0;

/** Reads and writes through each host until a change has ended, and returns the visits. */
export async function visitDuring(
  hosts: readonly string[],
  visitor: Visitor,
  change: () => Promise<unknown>,
): Promise<Visit[]> {
  const visits: Visit[] = [];
  let isOver = false;
  const keepVisiting = async (host: string, method: Visit['method']) => {
    while (!isOver) {
      const request = { host, method, note: String(noteCount++), sentAt: Date.now() };
      visits.push({ ...request, status: await visitor(request), endedAt: Date.now() });
      await delay(PAUSE_MS);
    }
  };
  const visitors = hosts.flatMap((host) => [keepVisiting(host, 'GET'), keepVisiting(host, 'POST')]);
  try {
    await change();
  } finally {
    isOver = true;
    await Promise.all(visitors);
  }
  const slowestMs = visits.reduce((slowest, { sentAt, endedAt }) => Math.max(slowest, endedAt - sentAt), 0);
  console.log(`${visits.length} requests; the slowest took ${slowestMs} ms`);
  return visits;
}

/** Describes the visits that have failed, and those whose notes are not on the page exactly once. */
export function findFaults(visits: readonly Visit[], page: string): string[] {
  const stored = Map.groupBy(page.split('\n'), (note) => note);
  return visits.flatMap(({ host, method, note, sentAt, status }) => {
    const count = stored.get(note)?.length ?? 0;
    if (status === 200 && count === (method === 'POST' ? 1 : 0)) return [];
    return `${new Date(sentAt).toISOString()} ${method} through ${host}: status ${status}, stored ${count} times`;
  });
}
