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
const acknowledgment = (match: number): Message => ({ kind: 'append-response', from: 'a', to: 'b', term: 1, match });

function start() {
  const log = new RaftLog({ hardState: undefined, snapshot: undefined, entries: [] });
  return { log, persistence: new Persistence(0, 1, '') };
}

describe('a deferred message', () => {
  test('waits until all earlier changes are durable', () => {
    const { log, persistence } = start();
    log.append(entry(1));
    persistence.defer(acknowledgment(1));
    const { batches, released } = persistence.takeBatches(log, 1, '');
    expect([batches.map(({ number }) => number), released]).toEqual([[1], []]);
    persistence.defer(acknowledgment(1));
    expect(persistence.takeBatches(log, 1, '').released).toEqual([]);
    expect(persistence.persisted(1)).toEqual([acknowledgment(1)]);
    expect(persistence.durableIndex).toBe(1);
  });

  test('is released immediately when there is nothing to write', () => {
    const { log, persistence } = start();
    persistence.defer(acknowledgment(0));
    expect(persistence.takeBatches(log, 1, '')).toEqual({ batches: [], released: [acknowledgment(0)] });
  });

  test('keeps the highest acknowledgment when a duplicate arrives later', () => {
    const { log, persistence } = start();
    persistence.defer(acknowledgment(2));
    persistence.defer(acknowledgment(1));
    expect(persistence.takeBatches(log, 1, '').released).toEqual([acknowledgment(2)]);
  });

  test('is merged with other acknowledgments that wait for the same write', () => {
    const { log, persistence } = start();
    for (const index of [1, 2, 3]) {
      log.append(entry(index));
      persistence.defer(acknowledgment(index));
    }
    persistence.takeBatches(log, 1, '');
    expect(persistence.persisted(1)).toEqual([acknowledgment(3)]);
  });
});

test('entries that were overwritten during their write do not count as durable', () => {
  const { log, persistence } = start();
  log.append(entry(1));
  log.append(entry(2));
  persistence.takeBatches(log, 1, '');
  log.merge([entry(2, 2)]);
  persistence.replacedFrom(2);
  const { batches } = persistence.takeBatches(log, 2, '');
  expect(batches[0]?.entries).toEqual([entry(2, 2)]);
  persistence.persisted(1);
  expect(persistence.durableIndex).toBe(1);
  persistence.persisted(2);
  expect(persistence.durableIndex).toBe(2);
});

test('a vote triggers a write, but a commit index does not', () => {
  const { log, persistence } = start();
  log.append(entry(1));
  persistence.takeBatches(log, 1, '');
  log.commitTo(1);
  expect(persistence.takeBatches(log, 1, '').batches).toEqual([]);
  const { batches } = persistence.takeBatches(log, 1, 'b');
  expect(batches).toEqual([{ number: 2, entries: [], hardState: { term: 1, vote: 'b', commit: 1 } }]);
});

test('splits a large write into several batches', () => {
  const { log, persistence } = start();
  for (const index of [1, 2, 3]) log.append(entry(index, 1, 3_000_000));
  persistence.defer(acknowledgment(3));
  const { batches } = persistence.takeBatches(log, 1, '');
  expect(batches.map(({ entries }) => entries.length)).toEqual([1, 1, 1]);
  expect(persistence.writingBytes).toBe(9_000_000);
  expect(persistence.persisted(2)).toEqual([]);
  expect(persistence.persisted(3)).toEqual([acknowledgment(3)]);
});

test('acknowledgments do not accumulate behind a hung write', () => {
  const { log, persistence } = start();
  log.append(entry(1));
  for (let heartbeat = 0; heartbeat < 100; heartbeat++) {
    persistence.defer(acknowledgment(1));
    persistence.takeBatches(log, 1, '');
  }
  expect(persistence.persisted(1)).toEqual([acknowledgment(1)]);
});
