import { EventEmitter } from 'node:events';
import { expect, test } from 'vitest';
import { AddressLimiter, ConnectionLimiter } from './connection-limiter.ts';

class FakeConnection extends EventEmitter {
  isDestroyed = false;

  destroy(): void {
    this.isDestroyed = true;
    this.emit('close');
  }
}

function createLimiter(limit: number, count: number): { limiter: ConnectionLimiter; connections: FakeConnection[] } {
  const limiter = new ConnectionLimiter(limit);
  const connections = Array.from({ length: count }, () => new FakeConnection());
  for (const connection of connections) limiter.admit(connection);
  return { limiter, connections };
}

const openIndexes = (connections: readonly FakeConnection[]) =>
  connections.flatMap(({ isDestroyed }, index) => (isDestroyed ? [] : [index]));

test('evicts the longest-idle connection to admit a new one', () => {
  const { limiter, connections } = createLimiter(3, 5);
  expect(openIndexes(connections)).toEqual([2, 3, 4]);
  expect(limiter.size).toBe(3);
});

test('never evicts a busy connection, and restarts its idle time when it is done', () => {
  const { limiter, connections } = createLimiter(3, 3);
  const [first, second, third] = connections as [FakeConnection, FakeConnection, FakeConnection];
  limiter.markBusy(first);
  limiter.markBusy(second);
  limiter.markIdle(first);
  limiter.admit(new FakeConnection());
  expect(openIndexes(connections)).toEqual([0, 1]);
  limiter.admit(new FakeConnection());
  expect(openIndexes(connections)).toEqual([1]);
  expect(third.isDestroyed).toBe(true);
});

test('closes the new connection when all others are busy', () => {
  const { limiter, connections } = createLimiter(2, 2);
  for (const connection of connections) limiter.markBusy(connection);
  const late = new FakeConnection();
  limiter.admit(late);
  expect(late.isDestroyed).toBe(true);
  expect(openIndexes(connections)).toEqual([0, 1]);
  expect(limiter.size).toBe(2);
});

test('a closed connection frees its slot and is not re-added when its response finishes', () => {
  const { limiter, connections } = createLimiter(2, 2);
  const [first] = connections as [FakeConnection, FakeConnection];
  limiter.markBusy(first);
  first.destroy();
  limiter.markIdle(first);
  limiter.admit(new FakeConnection());
  expect(limiter.size).toBe(2);
  expect(openIndexes(connections)).toEqual([1]);
});

test('limits each address separately, and admits it again after a connection has closed', () => {
  const limiter = new AddressLimiter(2);
  const connect = (address: string) => {
    const connection = new FakeConnection();
    limiter.admit(connection, address);
    return connection;
  };
  const connections = ['192.0.2.1', '192.0.2.1', '192.0.2.1', '192.0.2.2'].map(connect);
  expect(openIndexes(connections)).toEqual([0, 1, 3]);
  connections[0]?.destroy();
  expect(openIndexes([connect('192.0.2.1'), connect('192.0.2.1')])).toEqual([0]);
});
