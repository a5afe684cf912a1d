import { describe, expect, test } from 'vitest';
import type { Entry } from './entry.ts';
import { RaftLog } from './log.ts';
import type { Message } from './messages.ts';
import { Persistence } from './persistence.ts';

const entry = (index: number, term = 1, size = 1): Entry => ({
  index,
  term,
  kind: 'command',
  bytes: new Uint8Array(size),
});
const acknowledgement = (match: number): Message => ({ kind: 'append-response', from: 'a', to: 'b', term: 1, match });

function start() {
  const log = new RaftLog({ hardState: undefined, snapshot: undefined, entries: [] });
  return { log, persistence: new Persistence(0, 1, '') };
}

describe('what a member promises', () => {
  test('waits until everything before it is durable', () => {
    const { log, persistence } = start();
    log.append(entry(1));
    persistence.defer(acknowledgement(1));
    const { batches, released } = persistence.take(log, 1, '');
    expect([batches.map(({ number }) => number), released]).toEqual([[1], []]);
    persistence.defer(acknowledgement(1));
    expect(persistence.take(log, 1, '').released).toEqual([]);
    expect(persistence.persisted(1)).toEqual([acknowledgement(1)]);
    expect(persistence.durableIndex).toBe(1);
  });

  test('is told at once when nothing is to be written', () => {
    const { log, persistence } = start();
    persistence.defer(acknowledgement(0));
    expect(persistence.take(log, 1, '')).toEqual({ batches: [], released: [acknowledgement(0)] });
  });

  test('is told in full, also when a message that comes twice is acknowledged behind a later one', () => {
    const { log, persistence } = start();
    persistence.defer(acknowledgement(2));
    persistence.defer(acknowledgement(1));
    expect(persistence.take(log, 1, '').released).toEqual([acknowledgement(2)]);
  });

  test('is told once where several acknowledgements wait for one write', () => {
    const { log, persistence } = start();
    for (const index of [1, 2, 3]) {
      log.append(entry(index));
      persistence.defer(acknowledgement(index));
    }
    persistence.take(log, 1, '');
    expect(persistence.persisted(1)).toEqual([acknowledgement(3)]);
  });
});

test('entries that were replaced while they were written do not count', () => {
  const { log, persistence } = start();
  log.append(entry(1));
  log.append(entry(2));
  persistence.take(log, 1, '');
  log.merge([entry(2, 2)]);
  persistence.replacedFrom(2);
  const { batches } = persistence.take(log, 2, '');
  expect(batches[0]?.entries).toEqual([entry(2, 2)]);
  persistence.persisted(1);
  expect(persistence.durableIndex).toBe(1);
  persistence.persisted(2);
  expect(persistence.durableIndex).toBe(2);
});

test('a vote alone is written, a commit index alone is not', () => {
  const { log, persistence } = start();
  log.append(entry(1));
  persistence.take(log, 1, '');
  log.commitTo(1);
  expect(persistence.take(log, 1, '').batches).toEqual([]);
  const { batches } = persistence.take(log, 1, 'b');
  expect(batches).toEqual([{ number: 2, entries: [], hardState: { term: 1, vote: 'b', commit: 1 } }]);
});

test('much at once is written in several batches', () => {
  const { log, persistence } = start();
  for (const index of [1, 2, 3]) log.append(entry(index, 1, 3_000_000));
  persistence.defer(acknowledgement(3));
  const { batches } = persistence.take(log, 1, '');
  expect(batches.map(({ entries }) => entries.length)).toEqual([1, 1, 1]);
  expect(persistence.writingBytes).toBe(9_000_000);
  expect(persistence.persisted(2)).toEqual([]);
  expect(persistence.persisted(3)).toEqual([acknowledgement(3)]);
});

test('acknowledgements do not pile up behind a write that hangs', () => {
  const { log, persistence } = start();
  log.append(entry(1));
  for (let heartbeat = 0; heartbeat < 100; heartbeat++) {
    persistence.defer(acknowledgement(1));
    persistence.take(log, 1, '');
  }
  expect(persistence.persisted(1)).toEqual([acknowledgement(1)]);
});
